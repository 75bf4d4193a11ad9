# Lets a CI pipeline log in as this user. Variables: `key`, `name`.
set -eu
umask 077
mkdir -p "$HOME/.ssh"
file=$HOME/.ssh/authorized_keys
if [ -s "$file" ] && [ -n "$(tail -c 1 "$file")" ]; then echo >>"$file"; fi
echo "$key hoist-pipeline:$name" >>"$file"
