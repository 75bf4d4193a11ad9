# Prints an id of the current boot, or `rebooting` once a reboot has begun. Containers that act as
# hosts share the boot id of their machine, so the id includes the start time of the first process.
# systemd does not report a shutdown at every moment of it, so reboot.sh also leaves a file. That is
# checked last, because the shutdown may begin between the checks.
if systemctl is-active --quiet hoist-reboot.service || [ "$(systemctl is-system-running)" = stopping ] ||
  [ -e /run/hoist-rebooting ]; then
  echo rebooting
else
  echo "$(cut -c 1-8 /proc/sys/kernel/random/boot_id)-$(sed 's/.*) //' /proc/1/stat | cut -d ' ' -f 20)"
fi
