# docker_repository MANAGER: prints the address of Docker's packages for this distribution.
docker_repository() (
  # shellcheck source=/dev/null
  . /etc/os-release
  case $1:$ID in
    apt:debian | apt:ubuntu | apt:raspbian | dnf:fedora | dnf:rhel | dnf:rocky) family=$ID ;;
    dnf:almalinux) family=alma ;;
    dnf:ol) family=oracle ;;
    apt:*) case " ${ID_LIKE-} " in *" ubuntu "*) family=ubuntu ;; *) family=debian ;; esac ;;
    *) family=centos ;;
  esac
  echo "https://download.docker.com/linux/$family"
)

# docker_repository_answers MANAGER: succeeds if Docker has packages for this release of the
# distribution. Many hosts have only a mirror, so a refusal is final, and silence gets one more try.
docker_repository_answers() (
  # shellcheck source=/dev/null
  . /etc/os-release
  folder=$(mktemp -d) || exit 1
  trap 'rm -rf "$folder"' EXIT
  for seconds in 5 20; do
    case $1 in
      apt)
        # A minimal system has neither curl nor CA certificates yet. The answer is not used.
        timeout "$seconds" /usr/lib/apt/apt-helper -o Acquire::Retries=0 -o Acquire::https::Verify-Peer=false download-file \
          "$(docker_repository apt)/dists/${UBUNTU_CODENAME:-${VERSION_CODENAME-}}/InRelease" "$folder/answer"
        ;;
      dnf)
        release=${VERSION_ID-}
        timeout "$seconds" curl -fsSL -o "$folder/answer" \
          "$(docker_repository dnf)/${release%%.*}/$(uname -m)/stable/repodata/repomd.xml"
        ;;
      *) false ;;
    esac >/dev/null 2>&1 && exit 0
    if [ "$?" != 124 ]; then exit 1; fi
  done
  exit 1
)

