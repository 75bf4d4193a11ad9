# shellcheck shell=bash
# Runs in a router. Each four arguments are one question: address, port, path and host name. Without
# a path, it only connects. Each line of output has the number of a question and what is known so
# far: `closed`, `open`, `cut`, an HTTP status, or the router's own `no-replica` or `no-route`.
ask() {
    exec 3<>"/dev/tcp/$2/$3" || { echo "$1 closed"; return; }
    echo "$1 open"
    [ -n "$4" ] || return
    printf 'GET %s HTTP/1.1\r\nHost: %s\r\nUser-Agent: hoist\r\nConnection: close\r\n\r\n' "$4" "$5" >&3
    read -r -n 200 _ status _ <&3
    status=${status%$'\r'}
    [[ $status =~ ^[0-9]{3}$ ]] || { echo "$1 cut"; return; }
    echo "$1 $status"
    [ "$status" = 404 ] || [ "$status" = 503 ] || return
    case $(head -c 600 <&3) in
        *'No server is available to handle this request'*) echo "$1 no-replica" ;;
        *'no route matches this host and path'*) echo "$1 no-route" ;;
    esac
}
export -f ask
ask_all() {
    for ((number = 0; $# >= 4; number++)); do
        timeout 3 bash -c 'ask "$@"' ask "$number" "$1" "$2" "$3" "$4" &
        shift 4
    done
    wait
}
# AppArmor can refuse the signal of `timeout`, so a long silence ends this too.
exec 4< <(exec 2>/dev/null; ask_all "$@")
while :; do
    read -r -t 10 line <&4
    case $? in
        0) echo "$line" ;;
        1) wait $!; exit 0 ;;
        *) exit 0 ;;
    esac
done
