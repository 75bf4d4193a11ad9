# shellcheck shell=sh
# Comes before the scripts of the firewall and of the virtual address.
set -eu
LC_ALL=C DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 PATH=$PATH:/usr/local/sbin:/usr/sbin:/sbin
export LC_ALL DEBIAN_FRONTEND NEEDRESTART_SUSPEND PATH

apt() { apt-get -q -y -o DPkg::Lock::Timeout=300 --no-install-recommends "$@"; }

# write FILE MODE TEXT
write() {
  printf '%s\n' "$3" >"$1.new"
  chmod "$2" "$1.new"
  sync "$1.new"
  mv -f "$1.new" "$1"
}

install_packages() {
  if command -v apt-get >/dev/null; then
    apt install "$@" || { apt update && apt install "$@"; }
  elif command -v dnf >/dev/null; then
    dnf -q -y install "$@"
  else
    zypper --non-interactive install "$@"
  fi
}
