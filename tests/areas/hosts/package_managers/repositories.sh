# Runs in a Debian container with dnf and zypper. Defines functions that make it a host of one
# package manager, with repositories of packages that contain only a script `dockerd`.
set -eu
export GNUPGHOME=/srv/gnupg

# package FORMAT FOLDER NAME VERSION RELEASE
package() {
  root=$(mktemp -d)
  mkdir -p "$2" "$root/files/usr/bin"
  case $3 in docker.io | docker-ce | moby-engine | docker) program=dockerd ;; *) program=$3-program ;; esac
  printf '#!/bin/sh\necho "Docker version %s, build %s"\n' "$4" "$3" >"$root/files/usr/bin/$program"
  chmod -R 755 "$root"
  if [ "$1" = deb ]; then
    case $3 in docker-ce*) epoch=5: ;; *) epoch= ;; esac
    mkdir "$root/files/DEBIAN"
    printf 'Package: %s\nVersion: %s\nArchitecture: all\nMaintainer: test\nDescription: test\n' \
      "$3" "$epoch$4-$5" >"$root/files/DEBIAN/control"
    if [ "$3" = docker-ce ]; then echo 'Conflicts: docker.io' >>"$root/files/DEBIAN/control"; fi
    dpkg-deb --build "$root/files" "$2/$3_$4-$5.deb"
  else
    {
      printf '%s\n' "Name: $3" "Version: $4" "Release: $5" 'Summary: test' 'License: none' 'BuildArch: noarch' 'AutoReq: no'
      if [ "$3" = docker-ce ]; then printf '%s\n' 'Epoch: 3' 'Conflicts: moby-engine'; fi
      printf '%s\n' %description test %install "cp -r $root/files/. %{buildroot}" %files "/usr/bin/$program"
    } >"$root/spec"
    rpmbuild --quiet -bb --define '__os_install_post %{nil}' --define "_rpmdir $root" "$root/spec"
    rpmsign --addsign --define '_gpg_name test' --define '__gpg /usr/bin/gpg' "$root"/noarch/*.rpm
    mv "$root"/noarch/*.rpm "$2"
  fi
}

# publish NAME VERSION RELEASE: adds a package to the distribution's repository.
publish() {
  if [ "$(cat /srv/manager)" = apt ]; then
    package deb /srv/distribution "$@"
    (cd /srv/distribution && apt-ftparchive packages . >Packages && apt-ftparchive release . >../Release && mv ../Release .)
  else
    package rpm /srv/distribution "$@"
    createrepo_c --quiet /srv/distribution
  fi
}

# become MANAGER: removes the other package managers and all other sources.
become() {
  echo "$1" >/srv/manager
  mkdir -m 700 "$GNUPGHOME"
  gpg --batch --quiet --passphrase '' --quick-generate-key test rsa2048 sign never
  rm -f /etc/apt/sources.list /etc/apt/sources.list.d/* /var/lib/apt/lists/*Packages*
  case $1 in
    apt)
      echo 'deb [trusted=yes] file:/srv/distribution ./' >/etc/apt/sources.list
      engine=docker.io
      ;;
    dnf)
      rm /usr/bin/apt-get
      printf 'ID=fedora\nVERSION_ID=41\n' >/etc/os-release
      mkdir -p /etc/yum.repos.d /etc/dnf/vars
      echo 41 >/etc/dnf/vars/releasever
      printf '[distribution]\nname=test\nbaseurl=file:///srv/distribution\ngpgcheck=0\n' >/etc/yum.repos.d/test.repo
      engine=moby-engine
      ;;
    zypper)
      rm /usr/bin/apt-get /usr/bin/dnf
      printf 'ID=opensuse-leap\nVERSION_ID=15.6\n' >/etc/os-release
      # Debian's rpm keeps its database in the home folder, but zypper does not.
      echo '%_dbpath /var/lib/rpm' >"$HOME/.rpmmacros"
      zypper --quiet addrepo --no-gpgcheck dir:///srv/distribution distribution
      engine=docker
      ;;
  esac
  publish iptables 1.0 1
  publish "$engine" 25.0.3 1
  publish "$engine" 26.1.5 1
}

# Serves a signed repository under Docker's address, and prints the fingerprint of its key. While
# /srv/slow exists, its index takes 6 s.
serve_docker_repository() {
  if [ "$(cat /srv/manager)" = apt ]; then
    top=/srv/www/linux/debian format=deb folder=/srv/www/linux/debian/pool
  else
    top=/srv/www/linux/fedora format=rpm folder=/srv/www/linux/fedora/41/$(uname -m)/stable
  fi
  for version in 28.1.1 29.1.3; do
    for name in docker-ce docker-ce-cli; do package "$format" "$folder" "$name" "$version" 1; done
  done
  package "$format" "$folder" containerd.io 2.0 1
  cd "$top"
  gpg --armor --export test >gpg
  if [ "$format" = deb ]; then
    index=dists/bookworm/stable/binary-$(dpkg --print-architecture)
    mkdir -p "$index"
    apt-ftparchive packages pool >"$index/Packages"
    apt-ftparchive -o APT::FTPArchive::Release::Codename=bookworm release dists/bookworm >Release
    gpg --clearsign --output dists/bookworm/InRelease Release
  else
    createrepo_c --quiet "$folder"
  fi
  cd /srv/www
  openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=download.docker.com -keyout /srv/key.pem \
    -addext subjectAltName=DNS:download.docker.com -out /srv/certificate.pem
  cat /srv/certificate.pem >>/etc/ssl/certs/ca-certificates.crt
  cp /srv/certificate.pem "/etc/ssl/certs/$(openssl x509 -hash -noout -in /srv/certificate.pem).0"
  python3 -c '
import http.server, os, ssl, time
class Handler(http.server.SimpleHTTPRequestHandler):
    def do_GET(self):
        if os.path.exists("/srv/slow") and self.path.endswith(("InRelease", "repomd.xml")):
            time.sleep(6)
        super().do_GET()
server = http.server.ThreadingHTTPServer(("127.0.0.1", 443), Handler)
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain("/srv/certificate.pem", "/srv/key.pem")
server.socket = context.wrap_socket(server.socket, server_side=True)
if os.fork() == 0:
    server.serve_forever()' >/dev/null 2>&1
  gpg --with-colons --fingerprint test | awk -F : '$1 == "fpr" { print $10; exit }'
}
