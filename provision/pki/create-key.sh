# Creates the next private key of the engine, and prints its public part. write-files.sh installs it.
# Each host with sshd has ssh-keygen, but a minimal one has no openssl.
set -eu
umask 077
key=/etc/hoist/server-key.next
rm -f "$key" "$key.pub"
ssh-keygen -q -t ecdsa -b 256 -m PEM -N '' -C '' -f "$key" </dev/null
cat "$key.pub"
rm "$key.pub"
