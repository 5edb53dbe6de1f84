#!/usr/bin/env bash
# Prints the licence notices of all crates in the binary, which many licences require in every copy.
# It fails if a crate has none.
#
#   packaging/notices.sh [TARGET]   for this target, or for this machine
set -euo pipefail
cd "$(dirname "$0")/.."
export LC_ALL=C

target=${1:-$(rustc -vV | sed -n 's/^host: //p')}

fail() {
  echo "error: $*" >&2
  exit 1
}

# Prints the name, version and licence of each crate. Macros and build scripts leave no code of their own in the binary.
list_crates() {
  cargo tree --locked --target "$target" --edges normal,no-proc-macro --prefix none --format '{p} {l}' |
    sed '1d; s/ (\*)$//' | sort -u
}

# Prints the notices of a crate's folder. Crates such as ring keep those of the code that they include further down.
find_notices() {
  find "$1" -type f \( -iname 'licen[cs]e*' -o -iname 'unlicense*' -o -iname 'copying*' -o -iname 'copyright*' -o -iname 'notice*' \) \
    ! -name '*.rs' -size +0 | sort
}

print_crate() {
  local name=$1 version=$2 licence=$3 manifest folder notices notice
  manifest=$(grep -F "/$name-$version/Cargo.toml" <<< "$manifests") || fail "cannot find the source of $name $version."
  folder=${manifest%/Cargo.toml}
  notices=$(find_notices "$folder")
  [ -n "$notices" ] || fail "$name $version has no licence notice in $folder, so it cannot be distributed."

  printf '\n\n======== %s %s (%s)\nSource: https://crates.io/crates/%s/%s\n' "$name" "$version" "$licence" "$name" "$version"
  while read -r notice; do
    printf '\n-------- %s\n\n' "${notice#"$folder"/}"
    cat "$notice"
  done <<< "$notices"
}

crates=$(list_crates)
[ -n "$crates" ] || fail 'cargo tree has listed no crate.'
manifests=$(cargo metadata --locked --format-version 1 --filter-platform "$target" | grep -o '"manifest_path":"[^"]*"' | cut -d '"' -f 4)

echo 'The dropscale binary contains the following crates, under their own licences.'
while read -r name version licence; do
  print_crate "$name" "${version#v}" "$licence"
done <<< "$crates"
