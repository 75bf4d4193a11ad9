# Prints what is due on a host, as lines KEY=VALUE. Changes only the package lists.
# `packages`: `yes` to refresh and query them. Hoist puts docker-repository.sh and packages.sh first.

# Wait for activate.sh of an interrupted run.
if [ -e /etc/hoist/unfinished ]; then flock -w 90 /etc/hoist true; fi
if [ -e /etc/hoist/unfinished ]; then echo needs_restart=yes; fi
program=/proc/$(systemctl show --property MainPID --value docker.service 2>/dev/null)/exe
case $(readlink "$program" 2>/dev/null) in
  */dockerd*' (deleted)') echo needs_restart=yes ;;
  */dockerd*) ;;
  *) program=dockerd ;;
esac
"$program" --version 2>/dev/null | sed -n 's/^Docker version \([^, ]*\).*/engine=\1/p'

# Not every distribution writes one of the two files, so also search for a kernel that is newer than
# the boot. Package managers keep the modification time of files, but not the time of their inodes.
booted=$(awk '$1 == "btime" { print $2 }' /proc/stat)
if [ -e /run/reboot-required ] || [ -e /run/reboot-needed ] ||
  [ -n "$(find /boot -maxdepth 1 -type f -name 'vmlinu[xz]-*' -newerct "@$booted" 2>/dev/null)" ]; then
  echo reboot_required=yes
fi

if [ "${packages:?}" != yes ]; then exit 0; fi

# Old lists would report a host as up to date, so any source that does not answer is an error.
refresh() {
  case ${manager?} in
    apt)
      tries=0
      # apt has no timeout for the lock on the package lists.
      until timeout 300 apt-get -q -o Acquire::Retries=1 -o Acquire::http::Timeout=15 -o Acquire::https::Timeout=15 \
        -o Acquire::Languages=none -o APT::Update::Error-Mode=any update >"${work:?}/refresh" 2>&1; do
        tries=$((tries + 1))
        if [ "$tries" -ge 60 ] || ! grep -q 'Could not get lock' "$work/refresh"; then
          cat "$work/refresh"
          return 1
        fi
        sleep 5
      done
      ;;
    dnf) dnf_without_engine --refresh '--setopt=*.skip_if_unavailable=False' makecache ;;
    zypper) timeout 300 zypper --non-interactive --quiet refresh ;;
    *)
      echo "it has none of the package managers apt, dnf and zypper"
      return 1
      ;;
  esac
}
refresh >&2 9>&- || exit 1
names=$(list_updates) || exit 1
echo "$names" | sort -u | sed -n 's/^./update=&/p'

# Both lists have lines `PACKAGE VERSION`. The newest version of a package comes first.
case $manager in
  apt)
    installed=$(dpkg-query -W -f '${db:Status-Status} ${Package} ${Version}\n' docker.io docker-ce 2>/dev/null |
      awk '$1 != "not-installed" && $1 != "config-files" { print $2, $3; exit }')
    offered=$(apt-cache madison docker.io docker-ce |
      awk -F ' *[|] *' '$3 ~ /Packages$/ { sub(/^ */, "", $1); print $1, $2 }')
    ;;
  dnf)
    offered=$(dnf -q repoquery --available --queryformat '%{name} %{version}-%{release}\n' \
      moby-engine docker-ce docker 9>&- | sort -rV)
    ;;
  zypper)
    offered=$(zypper --non-interactive --quiet --no-refresh search --details --match-exact --type package docker 9>&- |
      awk -F ' *[|] *' '$2 == "docker" { print $2, $4 }' | sort -rV)
    ;;
esac
if [ "$manager" != apt ]; then
  installed=$(rpm -q --queryformat '%{name} %{version}-%{release}\n' docker-ce moby-engine docker |
    awk 'NF == 2 { print; exit }')
fi
if [ -n "$installed" ]; then echo "installed=$installed"; fi

is_newer() {
  case $manager in
    apt) dpkg --compare-versions "$1" gt "$2" ;;
    *) [ "$(printf '%s\n' "$1" "$2" | sort -V | tail -n 1)" != "$2" ] ;;
  esac
}
echo "$offered" | while read -r package version; do
  if [ -z "$version" ]; then continue; fi
  if is_newer "$version" "${installed#* }"; then age=newer; else age=other; fi
  echo "offered=$package $version $age"
done
case $offered in
  *docker-ce*) ;;
  *) if docker_repository_answers "$manager" 9>&-; then echo docker_repository=yes; fi ;;
esac
