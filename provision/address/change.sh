# shellcheck shell=sh
# Manages the virtual `address` on one host. The variable `action` selects what to do:
#   examine  prints the host's own address on that network, and whether something else has `address`
#   apply    runs keepalived with `own`, `peers`, `priority`, `password` and the script `check`
#   state    prints which of `runs`, `serves` and `holds` are true
#   relay    for `seconds`, passes the packets of unknown connections on to the `former` holder
#   leave    gives the address up, and does not take it for `seconds`
#   resume   ends `relay` and `leave`
#   remove   removes everything but the packages
settings=/etc/hoist/keepalived.conf
checker=/etc/hoist/address-check
# SELinux lets keepalived run only the scripts of this folder unconfined. Its package has the folder there.
free_checker=/usr/libexec/keepalived/hoist-address-check
guard=/etc/hoist/address.nft
name=hoist-address
service=/etc/systemd/system/$name.service

holds() { [ -n "$(ip -o -4 address show to "${address:?}/32")" ]; }
remove_table() { if command -v nft >/dev/null; then nft "add table ip $1; delete table ip $1"; fi; }
end_relay() { remove_table "$name"; }
stop() { if [ -e "$service" ]; then systemctl --quiet disable --now "$name"; fi; }

# The host's link to the network of the address, apart from the engine's bridges.
link=$(ip -o -4 route show scope link proto kernel match "${address:?}" | grep -vE ' dev (docker|br-[0-9a-f]{12} )' | tail -n 1)
interface=$(echo "$link" | sed -n 's/.* dev \([^ ]*\).*/\1/p')

case ${action:?} in
  examine)
    echo "networks=$(ip -o -4 route show scope link proto kernel | awk '!/ dev docker/ { print $1 }' | xargs)"
    echo "own=$(echo "$link" | sed -n 's/.* src \([^ ]*\).*/\1/p')"
    if grep -qsF " $address/32 " "$settings"; then
      echo configured=yes
    elif holds; then
      echo 'taken=this host has it'
    elif [ "${link%%/*}" = "$address" ] || ip route get "$address" 2>/dev/null | grep -q ^broadcast; then
      echo 'taken=it stands for the whole network'
    elif [ -n "$interface" ]; then
      # Any packet makes the kernel ask by ARP, which a machine answers despite its firewall.
      ip neigh flush to "$address"
      bash -c "echo >/dev/udp/$address/9" 2>/dev/null || true
      sleep 1.5
      ip neigh show to "$address" | sed -n 's/.* lladdr \([^ ]*\).*/taken=the machine with the MAC address \1 answers on it/p'
    fi
    ;;
  apply)
    if ! command -v keepalived >/dev/null || ! command -v nft >/dev/null; then
      if [ "${install:?}" != yes ]; then
        echo 'install keepalived and nftables: the file forbids installing packages' >&2
        exit 1
      fi
      install_packages keepalived nftables
    fi
    # It stops before the engine does, so a host that shuts down passes the address on.
    unit="# Written by Hoist.
[Unit]
Description=Virtual address of Hoist
Wants=network-online.target
After=network-online.target docker.service
StartLimitIntervalSec=0

[Service]
RuntimeDirectory=$name
ExecStartPre=$(command -v nft) -f $guard
ExecStart=$(command -v keepalived) --dont-fork --vrrp -f $settings -p /run/$name/pid -r /run/$name/vrrp.pid
ExecReload=/bin/sh -c 'kill -HUP \$MAINPID'
ExecStopPost=-$(command -v ip) -4 address flush dev ${interface:?} to $address/32
KillMode=mixed
Restart=always
RestartSec=1

[Install]
WantedBy=multi-user.target"
    if [ "$(cat "$service" 2>/dev/null)" != "$unit" ]; then stop; fi
    # While no host has the address, they would forward a new connection to each other. The next holder
    # would remember it as untranslated, and so ignore the client's further attempts.
    write "$guard" 0644 "# Written by Hoist.
add table ip $name-guard
delete table ip $name-guard
table ip $name-guard {
  chain guard {
    type filter hook prerouting priority -150;
    iifname \"$interface\" ip daddr $address fib daddr type != local ct state new,invalid drop
  }
}"
    if [ -d "${free_checker%/*}" ] && [ -w "${free_checker%/*}" ]; then checker=$free_checker; fi
    write "$checker" 0700 "${check:?}"
    if command -v restorecon >/dev/null; then restorecon "$checker"; fi
    # With `nopreempt`, a host that returns leaves the address where it is, and breaks no connection.
    # Without a peer, keepalived would use multicast. With itself as one, it would warn every second.
    write "$settings" 0600 "# Written by Hoist.
global_defs {
  script_user root
  enable_script_security
  vrrp_garp_master_delay 1
  vrrp_garp_master_refresh 10
  vrrp_higher_prio_send_advert true
}
vrrp_script ingress {
  script $checker
  interval 1
  timeout 60
  fall 2
  init_fail
}
vrrp_instance hoist {
  interface $interface
  virtual_router_id $((${address##*.} % 255 + 1))
  priority ${priority:?}
  nopreempt
  advert_int 1
  authentication {
    auth_type PASS
    auth_pass ${password:?}
  }
  unicast_src_ip ${own:?}
  unicast_peer {
$(for peer in ${peers:-127.0.0.1}; do echo "    $peer # peer"; done)
  }
  virtual_ipaddress {
    $address/32 dev $interface
  }
  track_script {
    ingress
  }
}"
    write "$service" 0644 "$unit"
    systemctl --quiet enable "$name"
    systemctl reload-or-restart "$name"
    ;;
  state)
    if systemctl --quiet is-active "$name"; then
      echo runs=yes
      if "$(sed -n 's/^  script //p' "$settings")"; then echo serves=yes; fi
    fi
    if holds; then echo holds=yes; fi
    ;;
  relay)
    # The kernel of the former holder still translates the packets of its connections.
    end_relay
    echo "table ip $name {
      set moving { type ipv4_addr; flags timeout; elements = { $address timeout ${seconds:?}s }; }
      chain relay {
        type filter hook prerouting priority -150;
        ip daddr @moving fib daddr type local tcp flags & syn == 0 ct state new,invalid dup to ${former:?} device \"$interface\" drop
      }
    }" | nft -f -
    ;;
  leave)
    echo $(($(date +%s) + ${seconds:?})) >"/run/$name/away"
    for _ in $(seq 150); do
      holds || exit 0
      sleep 0.2
    done
    echo "keepalived has not given up $address within 30 s" >&2
    exit 1
    ;;
  resume)
    rm -f "/run/$name/away"
    end_relay
    ;;
  remove)
    stop
    end_relay
    remove_table "$name-guard"
    rm -f "$service" "$settings" "$checker" "$free_checker" "$guard"
    ;;
esac
