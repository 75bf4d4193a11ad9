# Removes the account of the viewers, and all its files. Filters that run end without their roster.
set -eu
rm -rf /var/lib/hoist-viewer /usr/local/lib/hoist-viewer
if getent passwd hoist-viewer >/dev/null; then PATH=$PATH:/usr/sbin:/sbin userdel --force hoist-viewer; fi
