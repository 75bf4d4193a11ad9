# shellcheck shell=bash
# A part of benches/traffic.rs, which runs it in a container with the command of a router as its arguments.
# Loads a router that counts and one that does not at the same time on one processor, so that both have the same noise.
# The clients and the replica have the other processor.
# Prints for each round the requests per second of processor time of each.
set -eu
export LISTENERS=127.0.0.0/8 IDLE=, SOCKETS=/tmp/sockets
printf '%s\n' 'global' 'nbthread 1' 'frontend replica' 'mode http' 'timeout client 1m' 'bind :8000' 'http-request return status 200' >/replica.cfg
taskset -c 1 haproxy -D -f /replica.cfg
sed 's/ accept-proxy//; s/server-template .*/server replica 127.0.0.1:8000/; /default-server\|set-dst-port/d' <<<"$CONFIGURATION" >/with.cfg
sed '/txn.asked\|sc0\|stick-table\|^ *stats /d; s/bind ":80,.*/bind :81/; s/:8404/:8504/' /with.cfg >/without.cfg

# ticks GROUP: prints the processor time of a group of processes, with their ended children.
ticks() { cat /proc/[0-9]*/stat 2>/dev/null | awk -v own="$1" '$5 == own { sum += $14 + $15 + $16 + $17 } END { print sum }'; }
# load PORT COMMAND...
load() {
  setsid taskset -c 0 "${@:2}" >/dev/null 2>&1 &
  local group=$! before requests
  sleep 1
  before=$(ticks "$group")
  requests=$(taskset -c 1 wrk -t 1 -c 32 -d 8 -H 'Host: site-0.test' "http://127.0.0.1:$1/" | awk '/requests in/ { all = $1 } /Non-2xx/ { all = 0 } END { print all }')
  echo $((requests * 100 / ($(ticks "$group") - before))) >"/rate-$1"
  kill -- "-$group"
}
for _ in $(seq 15); do
  load 80 "$@" /with.cfg &
  load 81 haproxy -db -f /without.cfg &
  wait
  cat /rate-80 /rate-81 | xargs
done
