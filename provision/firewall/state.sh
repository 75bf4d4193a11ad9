# Prints `loaded` if the host has Hoist's rules, and `unencrypted NETWORK` for each encrypted network
# that lacks the engine's rules. Changes nothing. Hoist puts functions.sh and loaded.sh before this script.
# shellcheck shell=sh
if has_rules; then echo loaded; fi

# Prints the id of each overlay network in use, or its start. The engine names a namespace after it,
# which since Docker 29.10 is in a subfolder.
in_use() {
  for namespace in /run/docker/netns/[0-9]*-* /run/docker/netns/*/[0-9]*-*; do
    if [ -e "$namespace" ]; then echo "${namespace##*-}"; fi
  done
}

# For an encrypted network, the engine marks outgoing packets for IPsec, and drops incoming ones without it.
# shellcheck disable=SC2046 # several ids
set -- $(in_use)
# With the backend `nftables`, the engine has a table of its own.
if [ $# = 0 ] || nft list tables 2>/dev/null | grep -q docker-overlay; then exit 0; fi
# The variables are those of Go's template. A network may have been removed meanwhile.
# shellcheck disable=SC2016
encrypted=$(timeout 10 docker network inspect "$@" --format '{{range $key, $_ := .Options}}{{if eq $key "encrypted"}}
  {{- printf "%.9s" $.Id}} {{$.Name}} {{index $.Options "com.docker.network.driver.overlay.vxlanid_list"}}{{end}}{{end}}' ||
  timeout 5 docker version >/dev/null)
if [ -z "$encrypted" ]; then exit 0; fi
chains() { "$1" -w -t mangle -S OUTPUT && "$1" -w -S INPUT; }
# A kernel may lack IPv6.
rules=$(chains iptables && { chains ip6tables 2>/dev/null || true; })

# has_rule VNI TARGET: the match is BPF, or `u32` in old engines.
has_rule() { echo "$rules" | grep -E "21 1 0 $1,|=$(printf '0x%x' $(($1 << 8)))\"" | grep -q -e "-j $2"; }

echo "$encrypted" | grep . | while read -r id name numbers; do
  # A subnet gets its rules with its first container.
  for number in $(echo "$numbers" | tr , ' '); do
    if has_rule "$number" MARK && has_rule "$number" DROP; then continue 2; fi
  done
  if in_use | grep -q "^$id"; then echo "unencrypted $name"; fi
done
