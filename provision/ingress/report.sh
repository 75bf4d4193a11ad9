# shellcheck shell=bash
# Comes before ready.sh in a router. Prints which routes have no replica that passes their check. The
# engine keeps that output, so that reading it starts no process.
# Also counts the checks since the last success, for run.sh.
echo >>/dev/shm/failures
trap '[ $? != 0 ] || : >/dev/shm/failures' EXIT
if exec 4<>"/dev/tcp/127.0.0.1/$1"; then
    printf 'GET /unserved HTTP/1.0\r\n\r\n' >&4
    while read -r line <&4; do
        [[ $line == unserved:* ]] && echo "$line"
    done
fi
