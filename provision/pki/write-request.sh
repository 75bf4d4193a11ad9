# Stores the signing request of an operator. Variables: `fingerprint`, `request`.
set -eu
umask 077
mkdir -p /etc/hoist/requests
printf %s "$request" >"/etc/hoist/requests/$fingerprint"
