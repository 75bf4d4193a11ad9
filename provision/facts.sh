# Prints facts about the host and the state of earlier bootstraps, as lines KEY=VALUE. File contents
# are in Base64. Runs as the login user, and partly as root if `sudo -n` allows it. Changes nothing.
LC_ALL=C PATH=$PATH:/usr/local/sbin:/usr/sbin:/sbin
export LC_ALL PATH

os_release() {
  awk -v key="$1" -F= '$1 == key { gsub(/^["'\'']|["'\'']$/, "", $2); print $2; exit }' /etc/os-release 2>/dev/null
}

for manager in apt-get dnf zypper; do
  if command -v "$manager" >/dev/null 2>&1; then
    echo "package_manager=${manager%-get}"
    break
  fi
done
echo "distribution=$(os_release ID)"
echo "distribution_version=$(os_release VERSION_ID)"
echo "architecture=$(uname -m)"
echo "kernel=$(uname -r)"
echo "hostname=$(uname -n)"
echo "user=$(id -un)"
echo "groups=$(id -Gn)"
if [ -d /run/systemd/system ]; then echo systemd=yes; fi
if [ -e /sys/fs/cgroup/cgroup.controllers ]; then echo cgroup_version=2; else echo cgroup_version=1; fi
awk '$1 == "MemTotal:" { print "memory_kib=" $2 }' /proc/meminfo
# A rule such as `install esp4 /bin/false` keeps a module from loading.
has_module() {
  [ -d "/sys/module/$1" ] || { modinfo "$1" >/dev/null 2>&1 &&
    ! modprobe -n -v "$1" 2>/dev/null | grep '^install ' | grep -qv modprobe; }
}
if [ -e /proc/net/ip_vs ] || has_module ip_vs; then echo ipvs=yes; fi
# Encrypted overlay networks need ESP, as a module or built into the kernel. The kernel asks for it
# by an alias, so `blacklist` blocks it too.
if [ -d /sys/module/esp4 ] || { has_module esp4 && ! modprobe -c 2>/dev/null | grep -qx 'blacklist esp4'; } ||
  grep -qs '/esp4\.ko' "/lib/modules/$(uname -r)/modules.builtin"; then echo esp=yes; fi

# The engine uses AppArmor under the same two conditions. In a container that acts as a host, the
# directory is missing.
if [ -d /sys/kernel/security/apparmor ] && [ "$(cat /sys/module/apparmor/parameters/enabled 2>/dev/null)" = Y ]; then
  echo apparmor=yes
fi
if command -v apparmor_parser >/dev/null 2>&1; then echo apparmor_parser=yes; fi
case $(cat /sys/fs/selinux/enforce 2>/dev/null) in
  1) echo selinux=enforcing ;;
  0) echo selinux=permissive ;;
esac
if [ -e /sys/fs/selinux/enforce ] && rpm -q container-selinux >/dev/null 2>&1; then echo container_selinux=yes; fi

address=$(ip -o route get 1.1.1.1 2>/dev/null | sed -n 's/.* src \([^ ]*\).*/\1/p')
if [ -z "$address" ]; then
  address=$(ip -o route get 2606:4700::1111 2>/dev/null | sed -n 's/.* src \([^ ]*\).*/\1/p')
fi
if [ -z "$address" ]; then
  address=$(ip -o addr show scope global 2>/dev/null | awk '{ sub(/\/.*/, "", $4); print $4; exit }')
fi
echo "private_address=$address"
ip -o addr show 2>/dev/null | awk '{ sub(/\/.*/, "", $4); print "address=" $4 }'
ip -o addr show scope global 2>/dev/null | while read -r _ name _ own _; do
  echo "interface=$own $(ip -o link show dev "$name" 2>/dev/null | sed -n 's/.* mtu \([0-9]*\).*/\1/p')"
done
ip -o -4 route show 2>/dev/null | awk '{ print "route=" $1 }'
# The engine does not start if both its command line and daemon.json have a setting.
options=$({ systemctl cat docker.service; cat /etc/default/docker /etc/sysconfig/docker; } 2>/dev/null | sed 's/#.*//')
case $options in *--mtu*) echo mtu_option=yes ;; esac
case $options in *--log-driver* | *--log-opt*) echo log_option=yes ;; esac
case $options in
  *--iptables=false* | *swarm-nftables*) ;;
  *--firewall-backend[=\ ]nftables*) echo nftables_option=yes ;;
esac
echo "${SSH_CONNECTION:-}" | awk '{ print "ssh_address=" $3 }'

# Docker creates these directories at its first start. Before that, use the nearest existing parent.
# A new engine 29 keeps its images in the second one.
for folder in /var/lib/docker /var/lib/containerd; do
  while [ ! -d "$folder" ]; do folder=${folder%/*}; folder=${folder:-/}; done
  df -Pk "$folder" 2>/dev/null | awk 'NR == 2 { print $4 }'
done | sort -n | sed -n '1s/^/free_disk_kib=/p'
if [ -e /snap/docker/current ] || [ -e /var/lib/snapd/snap/docker/current ]; then echo snap=yes; fi

if command -v dockerd >/dev/null 2>&1; then
  echo "docker_version=$(dockerd --version 2>/dev/null | sed -n 's/^Docker version \([^, ]*\).*/\1/p')"
fi

if [ "$(id -u)" = 0 ]; then
  echo sudo=root
  as_root() { "$@"; }
elif ! command -v sudo >/dev/null 2>&1; then
  echo sudo=missing
  exit 0
elif refusal=$(sudo -n true 2>&1 >/dev/null); then
  echo sudo=passwordless
  as_root() { sudo -n "$@"; }
else
  echo "sudo_said=$(printf %s "$refusal" | tail -n 1)"
  echo sudo=asks
  exit 0
fi

if [ -e /etc/systemd/system/docker-tcp.socket ]; then
  client=${SSH_CONNECTION:-}
  as_root "$(command -v sshd)" -T -C "user=$(id -un),host=${client%% *},addr=${client%% *}" 2>/dev/null |
    grep -qiE '^(allow(tcp|streamlocal)forwarding (no|remote)|disableforwarding yes)' && echo forbids_forwarding=yes
fi

as_root sh -s <<'AS_ROOT'
# Wait for activate.sh of an interrupted run.
if [ -e /etc/hoist/unfinished ]; then flock -w 90 /etc/hoist true; fi
# While the host boots, wait for systemd to start the engine, so that it is not reported as stopped.
seconds=0
while [ "$seconds" -lt 90 ] && systemctl list-jobs --no-legend docker.service docker.socket 2>/dev/null | grep -q .; do
  sleep 1
  seconds=$((seconds + 1))
done
content() { if [ -e "$2" ]; then echo "$1=$(base64 <"$2" | tr -d '\n')"; fi; }
# Call `stat` and `sha256sum` once for all files, because this script runs often. The `sha256sum` of
# uutils can stop at a missing one.
set --
for file in /etc/systemd/system/docker-tcp.socket /etc/systemd/system/docker.service.d/hoist.conf \
  /etc/hoist/daemon-settings.json /etc/hoist/pki/ca.pem \
  /etc/systemd/system/docker.service.d/hoist-cleanup.conf; do
  if [ -e "$file" ]; then set -- "$@" "$file"; fi
done
if [ "$#" != 0 ]; then
  stat -c 'mode=%a %u %n' "$@"
  sha256sum "$@" | sed 's/^/digest=/'
fi
content daemon_json /etc/docker/daemon.json
content daemon_settings /etc/hoist/daemon-settings.json
if [ -e /etc/hoist/unfinished ]; then echo pending=yes; fi
# Debian's package does not restart the engine when it replaces the program.
program=/proc/$(systemctl show --property MainPID --value docker.service 2>/dev/null)/exe
case $(readlink "$program" 2>/dev/null) in
  */dockerd*' (deleted)')
    "$program" --version 2>/dev/null | sed -n 's/^Docker version \([^, ]*\).*/replaced_version=\1/p'
    ;;
esac
# The engine has this file only while it is in a cluster.
root=$(sed -n 's/.*"data-root" *: *"\([^"]*\)".*/\1/p' /etc/docker/daemon.json 2>/dev/null | head -n 1)
if [ -s "${root:-/var/lib/docker}/swarm/docker-state.json" ]; then echo in_cluster=yes; fi
if [ ! -d "${root:-/var/lib/docker}/containers" ]; then echo never_ran=yes; fi
sed -n 's/^ListenStream=/listen=/p' /etc/systemd/system/docker-tcp.socket 2>/dev/null
if [ -e /etc/hoist/first-container ]; then echo "first_container=$(cat /etc/hoist/first-container)"; fi
# Report a firewall that blocks the cluster's port, because the error of a failed join does not name
# it. A rule that accepts all ports of an address counts as a rule for the other hosts.
if grep -qs '^ENABLED=yes' /etc/ufw/ufw.conf; then
  grep -qsE -e 'dports? ([0-9:]+,)*2377|-s [0-9a-f.:/]+ -j ACCEPT' /etc/ufw/user.rules /etc/ufw/user6.rules || echo firewall=ufw
elif command -v firewall-cmd >/dev/null 2>&1 && systemctl is-active --quiet firewalld.service; then
  firewall-cmd --quiet --query-port=2377/tcp 2>/dev/null ||
    [ -n "$(firewall-cmd --zone=trusted --list-interfaces 2>/dev/null)" ] ||
    [ -n "$(firewall-cmd --zone=trusted --list-sources 2>/dev/null)" ] ||
    echo firewall=firewalld
fi
systemctl show --property Id,ActiveState,UnitFileState docker.service docker.socket docker-tcp.socket 2>/dev/null |
  awk -F= '
    function flush() { if (id != "") print "unit=" id " " state " " enabled; id = "" }
    $1 == "Id" { id = $2 } $1 == "ActiveState" { state = $2 } $1 == "UnitFileState" { enabled = $2 }
    NF == 0 { flush() }
    END { flush() }'
AS_ROOT
