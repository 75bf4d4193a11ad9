# Changes the nftables table `inet hoist`. The variable `action` selects what to do:
#   check    installs nftables if `install` is yes, and exits with 3 unless the kernel accepts `rules`;
#            prints `unchanged` if they are stored and loaded
#   try      loads `rules`; a timer restores the stored ones after `seconds`
#   store    loads `rules`, and stores them for the next boot, with the systemd unit `unit`
#   confirm  does the same after `try`
#   revert   restores the stored rules
#   admit    adds the elements in `rules` if the host filters traffic for `pool`
#   remove   removes everything
#   leave    does the same, but keeps the rules loaded for as long as the engine is in a cluster
# Hoist puts functions.sh and loaded.sh before this script.
# shellcheck shell=sh
timer=hoist-firewall-rollback
restore="if [ -e ${stored:?} ]; then nft -f $stored; else nft 'add table inet hoist; delete table inet hoist'; fi"

load() { printf '%s\n' "${rules:?}" | nft "$@" -f -; }
stop_timer() { systemctl stop "$timer.timer" "$timer.service" 2>/dev/null || true; }

case ${action:?} in
  check)
    if ! command -v nft >/dev/null; then
      if [ "${install:?}" != yes ]; then
        echo 'nftables is not installed' >&2
        exit 3
      fi
      install_packages nftables >/dev/null || exit 3
    fi
    load --check || exit 3
    if has_rules && [ "$(grep -v '^add element' "$stored")" = "$rules" ] &&
      ! systemctl --quiet is-active "$timer.timer"; then echo unchanged; fi
    ;;
  try)
    stop_timer
    systemd-run --quiet --collect --unit "$timer" --on-active "${seconds:?}" --timer-property AccuracySec=1s \
      --timer-property RemainAfterElapse=no /bin/sh -c "$restore"
    load
    ;;
  store | confirm)
    # After a rollback, the login says nothing about the new rules.
    if [ "$action" = confirm ] && ! systemctl --quiet is-active "$timer.timer"; then
      echo 'the new rules were not confirmed in time, and were rolled back' >&2
      exit 1
    fi
    write "$stored" 0600 "${rules:?}"
    stop_timer
    load
    write "${service:?}" 0644 "${unit:?}"
    systemctl --quiet is-enabled hoist-firewall.service || systemctl --quiet enable hoist-firewall.service
    ;;
  revert)
    sh -c "$restore"
    stop_timer
    ;;
  admit)
    if grep -qsxF "# pool ${pool:?}" "$stored" && grep -q 'set hosts4' "$stored"; then
      # A new member must stay one if this host reboots before it has its next rules.
      new=$(printf '%s\n' "${rules:?}" | grep ' hosts[46] ' | while read -r _ _ _ _ set _ address _; do
        grep " $set " "$stored" | grep -qF -e " $address," -e " $address " || echo "add element inet hoist $set { $address }"
      done)
      if [ -n "$new" ]; then write "$stored" 0600 "$(cat "$stored" && echo "$new")"; fi
      if nft list set inet hoist hosts4 >/dev/null 2>&1; then load; fi
    fi
    ;;
  remove | leave)
    stop_timer
    if [ -e "${service:?}" ]; then systemctl --quiet disable hoist-firewall.service; fi
    rm -f "$service" "$stored"
    if ! nft list table inet hoist >/dev/null 2>&1; then exit 0; fi
    if [ "$action" = remove ]; then
      nft delete table inet hoist
    else
      systemd-run --quiet --collect --unit "$timer" /bin/sh -c "while ss -Hlun | grep -q ':7946 '; do sleep 1; done; $restore"
    fi
    ;;
esac
