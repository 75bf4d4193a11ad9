# Begins a reboot, which continues without this connection. `pause`: seconds between the stop of the
# engine and the reboot. If a node returns at the moment when the managers mark it as down, it stays
# `down`.
systemctl reset-failed hoist-reboot.service 2>/dev/null
systemd-run --quiet --unit hoist-reboot.service sh -c "
  systemctl stop docker.service docker.socket docker-tcp.socket
  sleep ${pause:?}
  touch /run/hoist-rebooting
  systemctl reboot || { rm -f /run/hoist-rebooting; systemctl start docker.service; exit 1; }"
