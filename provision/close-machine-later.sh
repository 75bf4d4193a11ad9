# Runs `script` in five minutes, unless the machine is still in a cluster then, or has been added to a pool again.
# shellcheck shell=sh
set -eu
umask 077
printf '%s\n' "${script:?}" >/run/hoist-close
systemctl stop hoist-close.timer 2>/dev/null || true
systemd-run --quiet --collect --unit hoist-close --on-active 5min --timer-property RemainAfterElapse=no /bin/sh -c \
  'test -e /etc/hoist/pool-key || docker info --format {{.Swarm.LocalNodeState}} | grep -qx active || sh /run/hoist-close'
