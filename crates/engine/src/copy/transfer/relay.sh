# One host of a relay. It loads an image archive into its engine and passes it on to the next host.
# Runs in a container that has the programs of the host. The arguments are its position, from
# 0, the address on which it listens, and the port on which all hosts listen.
#
# Hoist writes these lines to standard input:
#   1. this host's key and certificate, and the certificates of the previous and the next host
#   2. the address of the next host, or nothing for the last one
#   3. `SIZE SHA256` for each block of the archive; the first host also gets the block itself
#   4. `0`
# The script answers `listening`, `connected` and `loaded`. It ends when its input ends.
# shellcheck shell=sh
set -eu
position=$1
address=$2
port=$3
cd "${TMPDIR:-/tmp}"
for program in dd docker grep mkfifo openssl sleep tee timeout; do
  command -v $program >/dev/null || { echo "the host has no program \`$program\`" >&2 && exit 1; }
done
for file in key certificate previous next; do
  read -r line
  printf '%b' "$line" >$file
done
mkfifo silence received forwarded archive
tls='-quiet -tls1_3 -key key -cert certificate -no-CApath -verify_return_error'

if [ "$position" = 0 ]; then
  exec 4<&0
else
  # The server would close the connection at the end of its input, so it gets one without an end.
  # shellcheck disable=SC2086
  openssl s_server $tls -Verify 0 -verify_quiet -CAfile previous -4 -accept "$address:$port" -naccept 1 \
    <>silence >received &
  server=$!
  exec 4<received
  until grep -q ":$(printf %04X "$port") 0*:0000 0A" /proc/net/tcp; do
    kill -0 $server
    sleep 0.02
  done
fi
echo listening

read -r next
if [ -n "$next" ]; then
  # The hosts of an overlay network need a moment to learn each other's addresses.
  for _ in 1 2 3; do
    # shellcheck disable=SC2086
    openssl s_client $tls -verify_quiet -CAfile next -connect "$next:$port" && break
  done <forwarded >/dev/null &
  exec 5>forwarded
  echo >&5
else
  exec 5>/dev/null
fi
if [ "$position" != 0 ]; then timeout 60 dd bs=1 count=1 status=none <&4 | grep -q ''; fi
echo connected

docker load --quiet <archive >&2 &
load=$!
exec 6>archive

# A host must not trust the previous one: an archive can replace any image. So no byte of a block
# goes to the engine before its digest equals the one from Hoist.
pass_on() {
  if [ "$(openssl dgst -sha256 -r "$1")" != "$2 *$1" ]; then
    echo 'a block of the archive is incomplete or changed' >&2
    return 1
  fi
  timeout 300 tee /proc/self/fd/5 <"$1" >&6
}

# With two files, a block is received while the previous one is passed on.
block=0 passing=
while read -r size digest || exit 1; [ "$size" != 0 ]; do
  block=$((1 - block))
  timeout 300 dd bs="$size" count=1 iflag=fullblock status=none of=block$block <&4
  if [ -n "$passing" ]; then wait "$passing"; fi
  pass_on block$block "$digest" &
  passing=$!
done
if [ -n "$passing" ]; then wait "$passing"; fi
exec 6>&-
wait $load
echo loaded
# The next host may still read from this one.
read -r _ || true
