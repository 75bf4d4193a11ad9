# shellcheck shell=bash
# Comes before ready.sh. Each healthcheck costs the engine about 0.1 s of processor time, so one that has
# nothing new to say stays for five minutes, and asks again every 3 s. It asks once if it has a second argument,
# or runs next to another.
# In a router, it prints which routes have no replica that passes their check. The engine keeps that output,
# so that reading it starts no process. It also counts the checks since the last success, for run.sh.
ask() {
    answer=ready
    exec 4<>"/dev/tcp/127.0.0.1/$1" && printf 'GET /unserved HTTP/1.0\r\n\r\n' >&4 && read -r -t 60 _ <&4 || exit 1
    while read -r -t 60 line <&4; do
        if [[ $line == unserved:* ]]; then answer=$line; fi
    done
}
passed() {
    if [ -n "$SOCKETS" ] && [ ! -e /dev/shm/answer ]; then ln -sfT "$SOCKETS" /run/routers/newest; fi
    : >/dev/shm/failures
    echo "$answer" >/dev/shm/answer
}
ask_while_unchanged() {
    [ -s /dev/shm/failures ] || read -r before </dev/shm/answer
    echo >>/dev/shm/failures
    trap '[ $? != 0 ] || passed' EXIT
    exec 5<> <(:)
    while ask "$1" && [ "$answer" = "$before" ] && [ "$SECONDS" -lt 300 ]; do read -r -t 3 <&5; done
} 2>/dev/null
exec 6>/dev/shm/watching
if [ $# = 1 ] && flock --nonblock 6; then ask_while_unchanged "$1"; else ask "$1"; fi
echo "$answer"
