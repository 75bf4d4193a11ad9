# shellcheck shell=bash
# The first process of a router. $1 is count.awk, and $2 the configuration.
# Swarm replaces an unhealthy router only once it has ended, so such a router does not get the hour that
# others have for their connections.
: >/dev/shm/failures
# The listeners of this host use the sockets to which watch.sh has linked `newest`.
mkdir "$SOCKETS"
trap 'rm -r "$SOCKETS"' EXIT
# With these large buffers, malloc would return memory to Linux after most requests.
MALLOC_TRIM_THRESHOLD_=33554432 MALLOC_TOP_PAD_=4194304 haproxy -db -f "$2" &
router=$!
(
    port=$(sed -n 's/^ *stats socket .*:\([0-9]*\) .*/\1/p' "$2")
    until { exec 3<>"/dev/tcp/127.0.0.1/$port"; } 2>/dev/null; do sleep 0.2; done
    exec mawk -W interactive "$1" "$2" - <&3 >&3
) &
# Of HAProxy's sockets, ignores those that listen (0A), are on 127.0.0.1, or ask DNS. A connection over a
# Unix socket is in the table of the listener, and not in this one.
has_no_connection() {
    readlink /proc/"$router"/fd/* | mawk 'FILENAME ~ /unix/ { idle["socket:[" $7 "]"] }
        FILENAME ~ /udp/ || $4 == "0A" || $2 ~ /^0100007F:/ { idle["socket:[" $10 "]"] }
        /^socket:/ { all++; found += !($0 in idle) }
        END { exit found || !all }' /proc/net/tcp* /proc/net/udp* /proc/net/unix -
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
    rm -f "$SOCKETS"/*
    kill -USR1 "$router"
    kill_when_idle &
    if [ "$(wc -l </dev/shm/failures)" -ge 5 ]; then
        (sleep 30 && kill -KILL "$router") &
    fi
}
trap stop USR1
# A signal ends a wait.
while kill -0 "$router" 2>/dev/null; do wait "$router"; done
