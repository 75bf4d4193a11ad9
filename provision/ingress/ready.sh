# The healthcheck of routers and listeners. $1 is the monitoring port. A container becomes ready
# when it has found its servers, or after four checks, because a service may have no replica. After
# that, any answer is sufficient. The state is in /dev/shm, because the file system is read-only.
exec 3<>"/dev/tcp/127.0.0.1/$1" || exit 1
printf 'GET /ready HTTP/1.0\r\n\r\n' >&3
read -r _ status _ <&3 || exit 1
[ -e /dev/shm/ready ] && exit 0
echo >>/dev/shm/checks
if [ "$status" = 200 ] || [ "$(wc -l </dev/shm/checks)" -ge 4 ]; then
    touch /dev/shm/ready
    exit 0
fi
exit 1
