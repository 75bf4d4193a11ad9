# Writes the trust record and the pool key. Variables: `record`, `pool_key`; `certificates` of the
# operators, or nothing to keep the present ones; `decided`, the fingerprints of requests to delete.
set -eu
umask 077
if [ -L /etc/hoist ]; then rm /etc/hoist; fi
install -d -m 0700 -o 0 -g 0 /etc/hoist
cd /etc/hoist
# On an adopted host, links and files of other users could redirect what Hoist writes.
find . -mindepth 1 \( -type l -o ! -user 0 \) -prune -exec rm -rf {} +

write() {
  printf %s "$2" >"$1.$$.hoist-new"
  sync "$1.$$.hoist-new"
  mv -f "$1.$$.hoist-new" "$1"
}

write trust.json "$record"
write pool-key "$pool_key"
if [ -n "$certificates" ]; then write operators.pem "$certificates"; fi
for fingerprint in $decided; do rm -f "requests/$fingerprint"; done

# A former version of Hoist kept the CA key here, and would install its CA again. It creates the file
# `pending` before its first change, so a folder of that name stops it.
if [ -f pending ]; then mv pending unfinished; fi
mkdir -p pending
rm -f pki/ca-key.pem pki/ca-key.pem.hoist-new
