# Prints the state of a host for `hoist doctor`, one fact on each line. Changes nothing. Runs as
# root. It writes no file and asks no engine, so it works with a full disk and a hanging engine.
LC_ALL=C PATH=$PATH:/usr/local/sbin:/usr/sbin:/sbin
export LC_ALL PATH

root=$(sed -n 's/.*"data-root" *: *"\([^"]*\)".*/\1/p' /etc/docker/daemon.json 2>/dev/null | head -n 1)
root=${root:-/var/lib/docker}

# Volumes on network file systems are left out, because `stat` can hang there.
{
  printf '%s\n' "$root" / /var/lib/containerd /var/log /run
  awk -v volumes="$root/volumes" 'index($2, volumes) == 1 && $3 ~ /^(ext[234]|xfs|btrfs|zfs|tmpfs)$/ { print $2 }' /proc/mounts
} | while read -r path; do
  [ -d "$path" ] || continue
  printf 'disk %s ' "$(stat -c %d "$path")"
  stat -f -c '%S %b %a %c %d %n' "$path" || echo
done

awk '$1 == "MemTotal:" { total = $2 } $1 == "MemAvailable:" { print "memory", total, $2 }' /proc/meminfo
echo "engine $(systemctl is-active docker.service 2>/dev/null)"

# The default driver keeps all logs unless it has a `max-size`.
settings=$(cat /etc/docker/daemon.json "/proc/$(systemctl show --property MainPID --value docker.service)/cmdline" 2>/dev/null | tr -d ' \n\t\0":=')
case $settings in
  *max-size*) ;;
  *log-driverjson-file*) echo logs unlimited ;;
  *log-driver*) ;;
  *) echo logs unlimited ;;
esac

certificate() { if [ -f "$2" ]; then echo "certificate $1 $(head -c 100000 "$2" | base64 | tr -d '\n')"; fi; }
if [ -e /etc/systemd/system/docker-tcp.socket ]; then certificate engine /etc/hoist/pki/server.pem; fi
# The engine has this file only while it is in a cluster.
if [ -s "$root/swarm/docker-state.json" ]; then
  address=$(sed -n 's/.*"AdvertiseAddr":"\([^"]*\)".*/\1/p' "$root/swarm/docker-state.json")
  echo "member $address"
  address=$(echo "$address" | sed 's/^\[\(.*\)\]:.*/\1/; s/^\([0-9.]*\):[0-9]*$/\1/')
  # Behind NAT, no interface has that address.
  { ip -o address show to "$address" | cut -d ' ' -f 2; ip -o route show default | sed 's/.* dev \([^ ]*\).*/\1/'; } 2>/dev/null |
    sed -n '1s/^/interface /p'
  certificate node "$root/swarm/certificates/swarm-node.crt"
fi

if command -v unattended-upgrade >/dev/null 2>&1 && systemctl is-enabled --quiet apt-daily-upgrade.timer 2>/dev/null; then
  settings=$(apt-config shell days APT::Periodic::Unattended-Upgrade reboots Unattended-Upgrade::Automatic-Reboot/b)
  case $settings in
    *"days='0'"*) ;;
    days=*"reboots='true'") echo reboots unattended-upgrades ;;
  esac
fi

if ! refusal=$(perl -MSocket -MFcntl -e 1 2>&1); then echo "no-perl $(echo "$refusal" | head -n 1)"; fi
