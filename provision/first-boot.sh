# Prints `cloud-init` or `reboot` while a new machine is busy with that. Changes nothing.
# A command of the user data may run for ever, so a machine that Hoist has changed counts as ready.
# shellcheck shell=sh
if [ -e /etc/hoist/trust.json ] || [ ! -d /run/cloud-init ] || [ ! -d /run/systemd/system ]; then exit 0; fi

# For `power_state`, a process outlives the units. The reboot may begin between the checks.
if systemctl list-jobs --no-legend 'cloud-*' | grep -q . || grep -qsx cloud-init /proc/[0-9]*/comm; then
  echo cloud-init
  exit 0
fi
due=$(sed -n 's/^USEC=//p' /run/systemd/shutdown/scheduled 2>/dev/null)
if [ -n "$due" ] && [ $((due / 1000000 - $(date +%s))) -lt 600 ]; then
  echo reboot
else
  # systemd stops answering late in a shutdown.
  case $(systemctl is-system-running 2>/dev/null) in stopping | '' | unknown) echo reboot ;; esac
fi
