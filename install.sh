#!/bin/sh
# Installs a release of Hoist for this machine. It needs curl, and no root.
#
#   HOIST_RELEASES   the address of the releases, such as https://github.com/OWNER/hoist/releases
#   HOIST_VERSION    a number such as 0.2.0; by default the latest release
#   HOIST_PREFIX     the folder that gets bin, lib and share; by default ~/.local
#
# Only the last line does anything, so a cut download of this script installs nothing.
set -eu

# The copy in a release has the address of its repository here.
published=

fail() {
  echo "install.sh: $*" >&2
  exit 1
}

platform() {
  case $(uname -m) in
    x86_64 | amd64) machine=x86_64 ;;
    aarch64 | arm64) machine=aarch64 ;;
    *) machine= ;;
  esac
  case $(uname -s) in
    Linux) system=linux ;;
    Darwin) system=macos ;;
    *) system= ;;
  esac
  if [ -z "$machine" ] || [ -z "$system" ]; then
    fail "Hoist has no release for $(uname -s) on $(uname -m); use Linux, WSL2 or macOS, on x86_64 or arm64"
  fi
  echo "$machine-$system"
}

# download URL FILE
download() {
  case $1 in https:*) redirects='=https' ;; *) redirects='=http,https' ;; esac
  curl --fail --silent --show-error --location --proto-redir "$redirects" --connect-timeout 30 --speed-time 60 \
    --output "$2" --url "$1" ||
    fail "cannot download $1; check your network, HOIST_RELEASES and HOIST_VERSION, and try again"
}

checksum() {
  if command -v sha256sum >/dev/null; then sha256sum <"$1"; else shasum -a 256 <"$1"; fi | cut -d ' ' -f 1
}

# Renames each file into its place, so that a running program keeps its file. `hoist` comes last.
move_files() {
  (cd "$1" && find bin lib share ! -type d ! -path bin/hoist && echo bin/hoist) | while IFS= read -r file; do
    { mkdir -p "$prefix/${file%/*}" && mv -f "$1/$file" "$prefix/$file"; } ||
      fail "cannot write $prefix/$file; correct that and run this again, which completes the installation"
  done
}

main() {
  [ $# = 0 ] || fail "it takes no arguments; set HOIST_VERSION, HOIST_PREFIX or HOIST_RELEASES"
  releases=${HOIST_RELEASES:-$published} version=${HOIST_VERSION:-latest} prefix=${HOIST_PREFIX:-$HOME/.local}
  [ -n "$releases" ] || fail "set HOIST_RELEASES to an address such as https://github.com/OWNER/hoist/releases"
  command -v curl >/dev/null || fail "it needs curl; install that first"
  platform=$(platform)
  releases=${releases%/}

  # Files can be renamed only within one file system.
  scratch=$(mkdir -p "$prefix" && mktemp -d "$prefix/.hoist-install.XXXXXX") ||
    fail "cannot write to $prefix; set HOIST_PREFIX to a folder of yours"
  trap 'rm -rf "$scratch"' EXIT
  trap 'exit 130' HUP INT TERM

  if [ "$version" = latest ]; then folder=latest/download; else folder=download/v${version#v}; fi
  download "$releases/$folder/SHA256SUMS" "$scratch/sums"
  listed=$(sed -n "s/^\([0-9a-f]\{64\}\)  hoist-\([0-9][0-9A-Za-z.+-]*\)-$platform\.tar\.gz\$/\1 \2/p" "$scratch/sums")
  [ -n "$listed" ] || fail "$releases/$folder/SHA256SUMS lists no archive for $platform; choose another HOIST_VERSION"
  expected=${listed% *} version=${listed#* }

  name=hoist-$version-$platform
  download "$releases/download/v$version/$name.tar.gz" "$scratch/archive"
  [ "$(checksum "$scratch/archive")" = "$expected" ] ||
    fail "$name.tar.gz does not have the checksum of SHA256SUMS, so nothing is installed; try again"
  tar -x -z -o -f "$scratch/archive" -C "$scratch" || fail "cannot unpack $name.tar.gz in $prefix; is its disk full?"
  "$scratch/$name/bin/hoist" --version >/dev/null || fail "the program does not run in $prefix, so nothing is installed"
  move_files "$scratch/$name"

  echo "Hoist $version is installed as $prefix/bin/hoist."
  case $(command -v hoist || true) in
    "$prefix/bin/hoist") ;;
    *) echo "To run it as \`hoist\`, add this to the profile of your shell: export PATH=\"$prefix/bin:\$PATH\"" ;;
  esac
}

{ main "$@"; }
