# Closes the Docker API of a machine that has left its pool, and deletes its certificates, secrets and helper volumes.
# `settings`: the new daemon.json without Hoist's TLS settings, or nothing to keep the file. `label`: that of Hoist's
# own volumes. Hoist puts functions.sh before this script, and close-api.sh as the function `close_api`.
# shellcheck shell=sh
systemctl stop hoist-close.timer 2>/dev/null || true
# The socket goes before the settings that protect it.
if [ -e /etc/systemd/system/docker-tcp.socket ]; then close_api; fi
rm -rf /var/lib/hoist-secrets /run/hoist-secrets
if [ -n "${settings?}" ]; then
  # Without the TLS settings, such a listener would accept everybody after the next restart.
  if systemctl cat docker.service | grep -q '^[^#]*tcp://'; then
    echo 'docker.service has a TCP listener of its own, which uses the certificates of the pool' >&2
    exit 1
  fi
  write /etc/docker/daemon.json "$(stat -c %a /etc/docker/daemon.json)" "$settings"
fi
rm -rf /etc/hoist/pki /etc/hoist/unfinished /run/hoist-close
for volume in $(docker volume ls --quiet --filter "label=${label:?}"); do docker volume rm "$volume"; done
