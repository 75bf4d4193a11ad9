# Replaces the SSH host key `exposed`. Both actions can be repeated.
#   prepare   generates the next key, and prints its public half
#   activate  makes sshd use it
# Variables: action, exposed.
set -eu
: "${action:?}" "${exposed:?}"
key=/etc/ssh/ssh_host_ed25519_key
next=/etc/ssh/hoist_next_host_key
public() { ssh-keygen -y -f "$1" | cut -d ' ' -f 1,2; }

if [ "$action" = activate ]; then
  if [ -e "$next" ]; then mv -f "$next" "$key"; fi
  public "$key" >"$key.pub"
  rm -f "$next.pub"
  if command -v restorecon >/dev/null; then restorecon "$key" "$key.pub"; fi
  sync "$key" "$key.pub" /etc/ssh
  # The name of the unit depends on the distribution. Hoist verifies the result with a new login.
  systemctl try-reload-or-restart ssh.service || systemctl try-reload-or-restart sshd.service || true
elif [ "$(public "$key")" != "$exposed" ]; then
  public "$key"
else
  if [ ! -s "$next" ]; then
    rm -f "$next"
    ssh-keygen -q -t ed25519 -N '' -C '' -f "$next"
  fi
  public "$next"
fi
