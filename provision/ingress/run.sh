# shellcheck shell=bash
# The first process of a router. $1 is the configuration. Swarm replaces an unhealthy router only once
# it has ended, so such a router does not get the hour that others have for their connections.
: >/dev/shm/failures
haproxy -db -f "$1" &
router=$!
stop() {
    kill -USR1 "$router"
    if [ "$(wc -l </dev/shm/failures)" -ge 5 ]; then
        (sleep 30 && kill -KILL "$router") &
    fi
}
trap stop USR1
# A signal ends a wait.
while kill -0 "$router" 2>/dev/null; do wait "$router"; done
