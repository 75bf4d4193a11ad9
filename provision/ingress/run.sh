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
stop() {
    kill -USR1 "$router"
    if [ "$(wc -l </dev/shm/failures)" -ge 5 ]; then
        (sleep 30 && kill -KILL "$router") &
    fi
}
trap stop USR1
# A signal ends a wait.
while kill -0 "$router" 2>/dev/null; do wait "$router"; done
