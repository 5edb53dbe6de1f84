#!/usr/bin/env bash
# Runs build.sh and copies the Debian package to target/debian, where existing scripts expect it.
set -euo pipefail
command -v dpkg-deb > /dev/null || { echo 'error: dpkg-deb is missing. Install dpkg.' >&2; exit 1; }
cd "$(dirname "$0")/.."
package=$(packaging/build.sh | grep '\.deb$')
folder=${CARGO_TARGET_DIR:-target}/debian
mkdir -p "$folder"
cp "$package" "$folder"
echo "$folder/${package##*/}"
