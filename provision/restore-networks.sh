# Restarts an engine that has not resumed its overlay networks after `swarm init --force-new-cluster`. A busy one can
# handle the end of the former cluster after the start of the new one (moby, `libnetwork`: `clusterAgentInit`). It then
# rejects each replica with "swarm is not active", and does not listen on port 7946.
set -e
for _ in $(seq 30); do
  if grep -qs ':1F0A [0:]* 0A ' /proc/net/tcp /proc/net/tcp6; then exit 0; fi
  sleep 1
done
systemctl reset-failed docker.service
systemctl restart docker.service
