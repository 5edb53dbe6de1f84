#!/usr/bin/env bash
# Compares the bytes of the Live tab for ten droplets with those of btop for this machine, in the same minute. Fails above a fifth.
set -euo pipefail
cd "$(dirname "$0")/../.."
cargo build --bin dropscale --example terminal_cost
target=${CARGO_TARGET_DIR:-target}/debug
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT

# Prints bytes per second.
measure() {
  XDG_CONFIG_HOME=$folder "$target/examples/terminal_cost" --starts 1 --presses 0 "$@" | awk 'NR == 3 { print $4 }'
}

mkdir "$folder/btop"
echo 'update_ms = 1000' > "$folder/btop/btop.conf"
measure --command btop > "$folder/btop.txt" &
ours=$(measure --first-keys p --command "$target/dropscale demo --scenario examples/terminal_cost/ten.toml")
wait $!
theirs=$(cat "$folder/btop.txt")
echo "dropscale: $ours B/s, btop: $theirs B/s"
((ours * 5 < theirs))
