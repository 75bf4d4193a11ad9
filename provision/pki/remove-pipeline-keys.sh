# Removes the SSH keys of the CI pipeline `name`, or without it those of all pipelines. Another
# operator may have added them for another user.
set -eu
pattern=" hoist-pipeline:${name:-.*}\$"
{ getent passwd; getent passwd "${SUDO_USER:-root}"; } | while IFS=: read -r user _ _ _ _ home _; do
  file=$home/.ssh/authorized_keys
  if [ -f "$file" ] && grep -q "$pattern" "$file"; then
    # As the owner, so that a link cannot make root write elsewhere.
    PATH=$PATH:/usr/sbin:/sbin runuser -u "$user" -- sed -i --follow-symlinks "/$pattern/d" "$file"
  fi
done
