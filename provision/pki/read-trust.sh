# Prints whose host this is, as lines KEY=VALUE. File contents are in Base64. The output contains the
# pool key, but not the private key of the engine. Changes nothing.
content() { if [ -f "$2" ]; then echo "$1=$(head -c 4000000 "$2" | base64 | tr -d '\n')"; fi; }

# An interrupted first run leaves at most a folder and a temporary file.
if find /etc/hoist ! -user 0 -o ! -type d ! \( -type f -name '*.hoist-new' \) 2>/dev/null | grep -q .; then
  echo has_files=
fi
content record /etc/hoist/trust.json
content pool_key /etc/hoist/pool-key
content operators /etc/hoist/operators.pem
content ca /etc/hoist/pki/ca.pem
content ca_key /etc/hoist/pki/ca-key.pem
content certificate /etc/hoist/pki/server.pem
for request in /etc/hoist/requests/*; do content request "$request"; done
# A key that other users can read counts as missing.
if [ "$(stat -c '%a %u' /etc/hoist/pki/server-key.pem 2>/dev/null)" = '600 0' ]; then
  echo "key=$(ssh-keygen -y -P '' -f /etc/hoist/pki/server-key.pem </dev/null 2>/dev/null)"
fi
root=$(sed -n 's/.*"data-root" *: *"\([^"]*\)".*/\1/p' /etc/docker/daemon.json 2>/dev/null | head -n 1)
swarm=${root:-/var/lib/docker}/swarm
# The engine has this file only while it is in a cluster.
if [ -s "$swarm/docker-state.json" ]; then
  echo node=
  content node "$swarm/certificates/swarm-node.crt"
fi
