#!/usr/bin/env bash
# Prints the licence notices of the C library that the static binary for Linux contains. They come from this machine's
# package of that library, and the script fails without them.
#
#   packaging/libc_notices.sh TARGET
#
# If your system keeps them elsewhere, or has none, set LIBC_NOTICES to a file that contains them.
set -euo pipefail
export LC_ALL=C

fail() {
  echo "error: $*" >&2
  exit 1
}

# Sets `library`, its Debian `package`, and the address of its `source_code`.
choose_library() {
  case $1 in
    *-linux-musl*) library=musl package=musl source_code=https://musl.libc.org/ ;;
    *-linux-gnu*) library=glibc package=libc6-dev source_code=https://sourceware.org/glibc/ ;;
    *) fail 'usage: packaging/libc_notices.sh TARGET, with a target for Linux' ;;
  esac
}

list_notices() {
  local of_debian=/usr/share/doc/$package/copyright
  if [ -n "${LIBC_NOTICES:-}" ]; then
    echo "$LIBC_NOTICES"
  elif [ -f "$of_debian" ]; then
    echo "$of_debian"
    # Debian's file only refers to the text of a common licence.
    grep -oE '/usr/share/common-licenses/[A-Za-z0-9.-]*[A-Za-z0-9]' "$of_debian" | sort -u || true
  elif [ -d "/usr/share/licenses/$library" ]; then
    find -L "/usr/share/licenses/$library" -type f | sort
  fi
}

# The LGPL lets people replace the library, so they need to know which one it is, and how.
describe_glibc() {
  local version
  version=$(dpkg-query --show --showformat '${source:Version}' "$package" 2> /dev/null) || version=$(getconf GNU_LIBC_VERSION)
  echo "Version: ${version#glibc }, as packaged by $(sed -n 's/^PRETTY_NAME=//p' /etc/os-release)"
  echo "To link dropscale with another version of glibc, run packaging/build.sh in dropscale's source code."
}

choose_library "${1:-}"
notices=$(list_notices)
[ -n "$notices" ] || fail "cannot find the licence notices of $library. Set LIBC_NOTICES to a file that contains them."

echo "The dropscale binary contains the C library $library, under its own licence."
echo "Source: $source_code"
[ "$library" != glibc ] || describe_glibc
while read -r notice; do
  [ -s "$notice" ] || fail "the licence notice $notice is missing or empty."
  printf '\n-------- %s\n\n' "$notice"
  cat "$notice"
done <<< "$notices"
