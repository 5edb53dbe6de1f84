#!/usr/bin/env bash
# Builds what people install, for this machine's processor, in target/package:
#
#   dropscale-VERSION-TARGET.tar.gz   the optimised binary with manual page, completions, docs and licence notices
#   dropscale_VERSION-1_ARCH.deb      the same as a Debian package, on Linux with dpkg-deb
#
# Each file gets a .sha256. On Linux the binary is static: with musl if Rust's musl target is installed, otherwise with
# glibc. `--tag v1.2.3` fails unless the tag matches the version in Cargo.toml.
set -euo pipefail
cd "$(dirname "$0")/.."
umask 022

fail() {
  echo "error: $*" >&2
  exit 1
}

# Sets `target` and `rustc_options`.
choose_target() {
  local host musl
  host=$(rustc -vV | sed -n 's/^host: //p')
  musl=${host%-gnu}-musl
  target=$host
  rustc_options=()
  [[ $host == *-linux-* ]] || return 0
  rustc_options=(-C target-feature=+crt-static)
  [[ $host == *-gnu ]] || return 0
  if [ -d "$(rustc --print sysroot)/lib/rustlib/$musl" ]; then
    command -v musl-gcc > /dev/null || fail "cannot build for $musl without musl-gcc. Install musl-tools."
    target=$musl
    export "CC_${musl//-/_}=musl-gcc"
  else
    echo "note: linking glibc statically. For musl, run: rustup target add $musl" >&2
    # The checksum in the name makes cargo link again after a change.
    local object
    object=$target_dir/static_glibc-$(cksum < packaging/static_glibc.c | cut -d ' ' -f 1).o
    "${CC:-cc}" -O2 -fPIC -c packaging/static_glibc.c -o "$object"
    rustc_options+=(-C "link-arg=$object")
  fi
}

check_binary() {
  local headers reported
  if [[ $target == *-linux-* ]]; then
    headers=$(readelf --program-headers --dynamic "$binary")
    [[ $headers != *INTERP* && $headers != *NEEDED* ]] || fail "$binary is not static."
  fi
  reported=$("$binary" --version) || fail "$binary does not run."
  [[ "$reported " == "dropscale $version "* ]] || fail "$binary reports \"$reported\" instead of version $version."
}

# Copies a file and creates its folder. The `install` of macOS has no -D.
put() {
  mkdir -p "$(dirname "$2")"
  cp "$1" "$2"
}

write_checksum() {
  local tool=(sha256sum)
  command -v sha256sum > /dev/null || tool=(shasum -a 256)
  (cd "$out" && "${tool[@]}" "$1" > "$1.sha256")
  echo "$out/$1"
}

collect_notices() {
  mkdir -p "$files/notices"
  packaging/notices.sh "$target" > "$files/notices/crates.txt"
  if [[ $target == *-linux-* ]]; then
    packaging/libc_notices.sh "$target" > "$files/notices/libc.txt"
  fi

  local of_rust
  of_rust=$(rustc --print sysroot)/share/doc/rust/COPYRIGHT-library.html
  [ -s "$of_rust" ] || fail "the notices of Rust's standard library are missing: $of_rust. Use a toolchain from rustup."
  cp "$of_rust" "$files/notices/rust.html"
}

build_archive() {
  put "$binary" "$files/dropscale"
  # Laid out like the repository, so that the links in the docs work.
  cp -R LICENSE ./*.md config.example.toml docs assets "$files"
  mkdir "$files/man" "$files/completions"
  "$binary" man > "$files/man/dropscale.1"
  "$binary" completions bash > "$files/completions/dropscale.bash"
  "$binary" completions zsh > "$files/completions/_dropscale"
  "$binary" completions fish > "$files/completions/dropscale.fish"
  chmod -R u=rwX,go=rX "$files"

  local owner=(--uid 0 --gid 0 --no-xattrs)
  [[ $(tar --version) != *GNU* ]] || owner=(--owner 0 --group 0 --sort name)
  COPYFILE_DISABLE=1 tar -C "$stage" "${owner[@]}" --numeric-owner -czf "$out/$name.tar.gz" "$name"
  write_checksum "$name.tar.gz"
}

build_deb() {
  local root=$stage/deb architecture size
  local share=$root/usr/share doc=$root/usr/share/doc/dropscale
  # A tilde sorts 1.0.0~rc.1 before 1.0.0.
  local deb_version=${version/-/'~'}-1
  architecture=$(dpkg --print-architecture)

  put "$files/dropscale" "$root/usr/bin/dropscale"
  put "$files/assets/dropscale.service" "$root/lib/systemd/system/dropscale.service"
  put "$files/man/dropscale.1" "$share/man/man1/dropscale.1"
  put "$files/completions/dropscale.bash" "$share/bash-completion/completions/dropscale"
  put "$files/completions/_dropscale" "$share/zsh/vendor-completions/_dropscale"
  put "$files/completions/dropscale.fish" "$share/fish/vendor_completions.d/dropscale.fish"
  put "$files/config.example.toml" "$doc/examples/config.toml"
  put "$files/LICENSE" "$doc/copyright"
  cp -R "$files"/*.md "$files/docs" "$files/assets" "$files/notices" "$doc"
  ln -s examples/config.toml "$doc/config.example.toml"
  ln -s copyright "$doc/LICENSE"
  gzip -9n "$share/man/man1/dropscale.1"

  size=$(du -sk --apparent-size "$root" | cut -f 1)
  install -D -m 755 -t "$root/DEBIAN" packaging/debian/{postinst,prerm,postrm}
  sed -e "s/@VERSION@/$deb_version/; s/@ARCHITECTURE@/$architecture/; s/@SIZE@/$size/" \
    packaging/debian/control > "$root/DEBIAN/control"
  (cd "$root" && find lib usr -type f -print0 | sort -z | xargs -0 md5sum > DEBIAN/md5sums)

  # Ubuntu's default is zstd, which Debian 11 cannot unpack.
  local deb=dropscale_${deb_version}_$architecture.deb
  dpkg-deb --root-owner-group -Zxz --build "$root" "$out/$deb" > /dev/null
  write_checksum "$deb"
}

version=$(sed -n '/^version = /{s/.*"\(.*\)".*/\1/p;q;}' Cargo.toml)
case "$#:${1:-}" in
  0:) ;;
  2:--tag) [ "$2" = "v$version" ] || fail "tag $2 does not match the version in Cargo.toml. Expected v$version." ;;
  *) fail "usage: packaging/build.sh [--tag vVERSION]" ;;
esac

mkdir -p "${CARGO_TARGET_DIR:-target}/package"
target_dir=$(cd "${CARGO_TARGET_DIR:-target}" && pwd)
out=$target_dir/package

choose_target
stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
name=dropscale-$version-$target
files=$stage/$name
# A missing notice should not have to wait for the build.
collect_notices

# Bash 3 on macOS treats an empty array as unset.
cargo rustc --locked --profile dist --bin dropscale --target "$target" --target-dir "$target_dir" \
  -- ${rustc_options[@]+"${rustc_options[@]}"}
binary=$target_dir/$target/dist/dropscale
check_binary

build_archive
if [[ $target == *-linux-* ]]; then
  if command -v dpkg-deb > /dev/null; then
    build_deb
  else
    echo "note: skipped the Debian package, because dpkg-deb is missing." >&2
  fi
fi
