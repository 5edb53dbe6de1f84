#!/usr/bin/env bash
# Measures the two commands of the README in a clean clone of HEAD, and beside it in one of another commit.
#
#   benches/first_try.sh [--no-run] COMMIT [FOLDER]
#
# `--no-run` only compiles the tests. The clones and logs stay in FOLDER, if one is given. Downloads are not measured.
set -euo pipefail
cd "$(dirname "$0")/.."
unset CARGO_TARGET_DIR CARGO_INCREMENTAL RUSTC_WRAPPER

fail() {
  echo "error: $*" >&2
  exit 1
}

# measure SIDE STEP COMMAND...: runs a command in a clone, and keeps its CPU time and duration in seconds.
measure() {
  local name=$folder/$1.$2 TIMEFORMAT='%U %S %R'
  echo "$1: ${*:3}" >&2
  (cd "$folder/$1" && { time "${@:3}" > "$name.log" 2>&1; } 2> "$name.time") || { tail "$name.log" >&2; fail "${*:3} failed."; }
}

# measure_commit SIDE COMMIT: follows the README of that commit. The demo would not end, so the version is printed in its place.
measure_commit() {
  local demo
  git clone --quiet --no-checkout . "$folder/$1"
  git -C "$folder/$1" checkout --quiet --detach "$2"
  (cd "$folder/$1" && cargo fetch --quiet --locked)
  read -ra demo < <(sed -n 's/^\(cargo run.* --\) demo.*/\1 --version/p' "$folder/$1/README.md")
  measure "$1" demo "${demo[@]}"
  measure "$1" compile cargo test --no-run
  [ "$runs_tests" = no ] || measure "$1" run cargo test
  if [[ ${demo[*]} == *--release* ]]; then
    cp "$folder/$1.demo.time" "$folder/$1.release.time"
  else
    measure "$1" release cargo run --release -- --version
  fi
}

# row TITLE STEP
row() {
  cat "$folder/other.$2.time" "$folder/this.$2.time" | tr ',\n' '. ' |
    awk -v title="$1" '{ printf "| %s | %.0f s (%.0f s) | %.0f s (%.0f s) | %.2f |\n", title, $1 + $2, $3, $4 + $5, $6, ($4 + $5) / ($1 + $2) }'
}

runs_tests=yes
[ "${1:-}" != --no-run ] || { runs_tests=no; shift; }
[ $# = 1 ] || [ $# = 2 ] || fail 'usage: benches/first_try.sh [--no-run] COMMIT [FOLDER]'
other=$(git rev-parse --quiet --verify --short "$1^{commit}") || fail "there is no commit $1."
this=$(git rev-parse --short HEAD)
if [ $# = 2 ]; then
  mkdir "$2"
  folder=$(cd "$2" && pwd)
else
  folder=$(mktemp -d)
  trap 'rm -rf "$folder"' EXIT
fi

measure_commit other "$other"
measure_commit this "$this"

echo "| CPU time (duration) | $other | $this | ratio |"
echo '|---|---|---|---|'
row "the README's demo" demo
row "then \`cargo test\`, compiling" compile
[ "$runs_tests" = no ] || row "\`cargo test\`, running" run
row "\`cargo run --release -- demo\`" release
wc -c "$folder"/{other,this}/target/release/dropscale | awk 'NR == 1 { a = $1 } NR == 2 { printf "| its binary | %.1f MB | %.1f MB | %.2f |\n", a / 1e6, $1 / 1e6, $1 / a }'
