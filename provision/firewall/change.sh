# Changes the nftables table `inet hoist`. The variable `action` selects what to do:
#   check    installs nftables if `install` is yes, and checks that the kernel accepts `rules`
#   try      loads `rules`; a timer restores the stored ones after `seconds`
#   confirm  stores `rules` for the next boot, with the systemd unit `unit`
#   revert   restores the stored rules
#   admit    runs the nft commands in `rules` if the host filters traffic for `pool`
#   remove   removes everything
stored=/etc/hoist/firewall.nft
service=/etc/systemd/system/hoist-firewall.service
timer=hoist-firewall-rollback
restore="if [ -e $stored ]; then nft -f $stored; else nft 'add table inet hoist; delete table inet hoist'; fi"

load() { printf '%s\n' "${rules:?}" | nft "$@" -f -; }
stop_timer() { systemctl stop "$timer.timer" "$timer.service" 2>/dev/null || true; }

case ${action:?} in
  check)
    if ! command -v nft >/dev/null; then
      if [ "${install:?}" != yes ]; then
        echo 'nftables is not installed, and the file forbids installing it' >&2
        exit 1
      fi
      install_packages nftables
    fi
    load --check
    ;;
  try)
    stop_timer
    systemd-run --quiet --collect --unit "$timer" --on-active "${seconds:?}" --timer-property AccuracySec=1s \
      --timer-property RemainAfterElapse=no /bin/sh -c "$restore"
    load
    ;;
  confirm)
    # After a rollback, the login says nothing about the new rules.
    if ! systemctl --quiet is-active "$timer.timer"; then
      echo 'the new rules were not confirmed in time, and were rolled back' >&2
      exit 1
    fi
    write "$stored" 0600 "${rules:?}"
    stop_timer
    load
    write "$service" 0644 "${unit:?}"
    systemctl --quiet enable hoist-firewall.service
    ;;
  revert)
    sh -c "$restore"
    stop_timer
    ;;
  admit)
    if grep -qsxF "# pool ${pool:?}" "$stored" && nft list set inet hoist hosts4 >/dev/null 2>&1; then load; fi
    ;;
  remove)
    stop_timer
    if [ -e "$service" ]; then systemctl --quiet disable hoist-firewall.service; fi
    rm -f "$service" "$stored"
    if nft list table inet hoist >/dev/null 2>&1; then nft delete table inet hoist; fi
    ;;
esac
