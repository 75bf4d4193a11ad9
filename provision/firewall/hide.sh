# shellcheck shell=sh disable=SC2154
# Drops new connections from the addresses in $sources, each with its timeout, in place of those of an earlier run.
# Prints `hidden` if there are any, and the host has nftables.
set -eu
command -v nft >/dev/null || exit 0
printf 'table ip hoist-hidden\ndelete table ip hoist-hidden\n' | nft -f -
[ -n "$sources" ] || exit 0
nft -f - <<RULES
table ip hoist-hidden {
  set sources { type ipv4_addr; flags timeout; elements = { $sources } }
  chain hide { type filter hook prerouting priority -300; ip saddr @sources tcp flags syn drop; }
}
RULES
echo hidden
