# shellcheck shell=bash
# The first process of a router. $1 is count.awk, and $2 the configuration.
# Swarm replaces an unhealthy router only once it has ended, so such a router does not get the hour that
# others have for their connections.
: >/dev/shm/failures
haproxy -db -f "$2" &
router=$!
(
    port=$(sed -n 's/^ *stats socket .*:\([0-9]*\) .*/\1/p' "$2")
    until { exec 3<>"/dev/tcp/127.0.0.1/$port"; } 2>/dev/null; do sleep 0.2; done
    exec mawk -W interactive "$1" "$2" - <&3 >&3
) &
# Ignores sockets that listen (0A), that no process holds (inode 0), or that are on 127.0.0.1.
has_no_connection() {
    cat /proc/net/tcp* | mawk '$4 != "0A" && $10 ~ /^[1-9]/ && $2 !~ /^0100007F:/ { found = 1 }
        END { exit found || !NR }'
}
# HAProxy can loop at its exit, and use a whole processor (haproxy/haproxy#2537).
kill_when_idle() {
    idle=0
    while [ "$idle" -lt 3 ]; do
        sleep 5
        if has_no_connection; then idle=$((idle + 1)); else idle=0; fi
    done
    kill -KILL "$router"
}
stop() {
    kill -USR1 "$router"
    kill_when_idle &
    if [ "$(wc -l </dev/shm/failures)" -ge 5 ]; then
        (sleep 30 && kill -KILL "$router") &
    fi
}
trap stop USR1
# A signal ends a wait.
while kill -0 "$router" 2>/dev/null; do wait "$router"; done
