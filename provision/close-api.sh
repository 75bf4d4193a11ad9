# Closes the engine's TCP socket. The engine must stop first, because it keeps its open sockets.
PATH=$PATH:/usr/local/sbin:/usr/sbin:/sbin
: >/etc/hoist/unfinished
rm -f /etc/systemd/system/docker.service.d/hoist.conf
systemctl disable --quiet docker-tcp.socket 2>/dev/null
systemctl daemon-reload
systemctl stop docker.service docker.socket docker-tcp.socket
rm -f /etc/systemd/system/docker-tcp.socket
systemctl daemon-reload
systemctl start docker.socket docker.service
