# Admits exactly the viewers of a roster. Variables: `user`, `home`, `file`, `roster`, `keys`, and `build`, the folder
# of the filter that the keys start.
set -eu
umask 077
PATH=$PATH:/usr/sbin:/sbin
group=$(stat -L -c %G /var/run/docker.sock)
if [ "$group" = root ]; then
  echo "the engine's socket must belong to a group such as docker" >&2
  exit 1
fi
# sshd may refuse an account with the locked password `!`. No password matches `*`.
if ! getent passwd "$user" >/dev/null; then
  useradd --system --user-group --no-create-home --home-dir "$home" --shell /bin/sh --password '*' "$user"
fi
usermod --append --groups "$group" "$user"
install -d -m 0750 -o 0 -g "$user" "$home" "$home/.ssh"
install -d -m 0700 -o "$user" -g "$user" "$home/sessions"

write() {
  cat >"$home/$1.hoist-new"
  chgrp "$user" "$home/$1.hoist-new"
  chmod 0640 "$home/$1.hoist-new"
  sync "$home/$1.hoist-new"
  mv -f "$home/$1.hoist-new" "$home/$1"
}

write pool-key </etc/hoist/pool-key
# Filters that run end as soon as their viewer is no longer in it.
printf %s "$roster" | write "$file"
printf %s "$keys" | write .ssh/authorized_keys
for other in "${build%/*}"/*; do
  if [ "$other" != "$build" ]; then rm -r "$other"; fi
done
