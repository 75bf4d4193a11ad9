# trust_key URL FINGERPRINT FILE: downloads OpenPGP keys, and writes only the one with this
# fingerprint to FILE. Returns 1 if a retry can help, and 3 if the download has no such key.
trust_key() (
  GNUPGHOME=$(mktemp -d) || exit 1
  export GNUPGHOME
  trap 'rm -rf "$GNUPGHOME"' EXIT
  curl -fsSL --retry 2 --connect-timeout 15 "$1" -o "$GNUPGHOME/download" || exit 1
  gpg --batch --quiet --no-autostart --import "$GNUPGHOME/download"
  gpg --batch --armor --export "$2" >"$GNUPGHOME/key"
  # The export also has any key that names the wanted one as its subkey.
  primary=$(gpg --batch --with-colons --show-keys "$GNUPGHOME/key" |
    awk -F : 'before == "pub" { print $10 } { before = $1 }')
  if [ "$primary" != "$2" ]; then
    echo "Error: the key at $1 does not have Docker's fingerprint $2"
    exit 3
  fi
  install -D -m 0644 "$GNUPGHOME/key" "$3"
)
