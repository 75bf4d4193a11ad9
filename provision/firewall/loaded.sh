# shellcheck shell=sh
stored=/etc/hoist/firewall.nft
service=/etc/systemd/system/hoist-firewall.service

# Succeeds if the stored rules are loaded now, and will be at the next boot. nft lists them in other
# words, so this counts those that refuse packets or lead to such a rule.
has_rules() {
  verdicts='^[^#]*(drop|reject|goto)'
  [ -e "$stored" ] && [ -e "$service" ] && systemctl --quiet is-enabled hoist-firewall.service &&
    [ "$(nft list table inet hoist 2>/dev/null | grep -cE "$verdicts")" -ge "$(grep -cE "$verdicts" "$stored")" ]
}
