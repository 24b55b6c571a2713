#!/bin/sh
# Generates the TLS certificates for three etcd members and their clients, in the current directory.
#
# Usage: ./certificates.sh [--renew] [NAMESPACE]
# NAMESPACE is the Kubernetes namespace in which etcd runs. It defaults to the one in member.crt, or else to `default`.
# An existing CA is always reused. With --renew, the script fails if there is none.
#
#   ca.key                                 private key of the CA; store it where no member can read it
#   certificates/ca.crt                    CA certificate, trusted by members and clients
#   certificates/member.crt, member.key    used by the members, for both client and peer connections
#   certificates/client.crt, client.key    used by your applications
#   certificates/backup.crt, backup.key    used to save snapshots
#
# The CA is valid for ten years, and the other certificates for one. See README.md for how to renew them.
set -eu
umask 077
days=365

fail() {
  echo "certificates.sh: $*" >&2
  exit 1
}

authority=new
if [ "${1:-}" = --renew ]; then
  authority=existing
  shift
fi
for file in ca.key certificates/*.crt; do
  if [ -e "$file" ]; then authority=existing; fi
done

namespace=${1:-}
if [ -z "$namespace" ] && [ -e certificates/member.crt ]; then
  namespace=$(openssl x509 -in certificates/member.crt -noout -text | sed -n 's/.*DNS:etcd\.\([^.,]*\)\.svc.*/\1/p')
fi
namespace=${namespace:-default}
if [ $# -gt 1 ] || ! printf '%s\n' "$namespace" | LC_ALL=C grep -qx '[a-z0-9][a-z0-9-]*'; then
  fail "\"$*\" is not a Kubernetes namespace. Usage: ./certificates.sh [--renew] [NAMESPACE]"
fi

if [ $authority = existing ]; then
  for file in ca.key certificates/ca.crt; do
    [ -e $file ] || fail "$file is missing from $PWD. Copy it back: a running cluster would not trust a new CA."
  done
  [ "$(openssl pkey -in ca.key -pubout)" = "$(openssl x509 -in certificates/ca.crt -noout -pubkey)" ] ||
    fail 'ca.key does not belong to the first certificate in certificates/ca.crt. Copy the matching key here.'
  expiry=$(openssl x509 -in certificates/ca.crt -noout -enddate)
  advice="certificates/ca.crt is valid only until ${expiry#*=}. Replace the CA as described in README.md."
  openssl x509 -in certificates/ca.crt -noout -checkend 0 > /dev/null || fail "$advice"
  openssl x509 -in certificates/ca.crt -noout -checkend $((days * 86400)) > /dev/null ||
    echo "certificates.sh: warning: $advice" >&2
fi

for file in member.key member.crt client.key client.crt backup.key backup.crt; do
  [ ! -e certificates/$file ] || [ -w certificates/$file ] ||
    fail "certificates/$file is not writable. Change its permissions, or run the script as root."
done

# npm does not install .gitignore files, so a copy of this folder may have none.
for pattern in ca.key certificates snapshots token; do
  grep -qsxF $pattern .gitignore || printf '\n%s' $pattern >> .gitignore
done
[ -z "$(tail -c 1 .gitignore)" ] || echo >> .gitignore

# Running members read their files at every handshake, so nothing is replaced until all new files are complete.
mkdir -p certificates
new=$(mktemp -d certificates/new.XXXXXX)
trap 'rm -rf "$new"' EXIT
trap 'exit 1' HUP INT TERM

# create FILE COMMON_NAME EXTENSIONS SIGNING_OPTION...
create() {
  file=$new/$1
  openssl ecparam -name prime256v1 -genkey -noout -out "$file.key"
  openssl req -new -sha256 -key "$file.key" -subj "/CN=$2" -out "$file.csr"
  printf '%b\n' "$3" > "$file.extensions"
  shift 3
  openssl x509 -req -sha256 -in "$file.csr" -set_serial "0x$(openssl rand -hex 16)" -extfile "$file.extensions" \
    -out "$file.crt" "$@"
}

# issue FILE COMMON_NAME NAMES
issue() {
  usage='basicConstraints=critical,CA:FALSE\nextendedKeyUsage=serverAuth,clientAuth'
  create "$1" "$2" "$usage\nauthorityKeyIdentifier=keyid\nsubjectAltName=$3" \
    -days $days -CA certificates/ca.crt -CAkey ca.key
}

if [ $authority = new ]; then
  create ca 'authority of etcd' 'basicConstraints=critical,CA:TRUE\nsubjectKeyIdentifier=hash' \
    -days 3650 -signkey "$new/ca.key"
  mv "$new/ca.key" .
  mv "$new/ca.crt" certificates
fi

names=IP:127.0.0.1,DNS:localhost,DNS:etcd,DNS:etcd.$namespace.svc
for member in etcd-0 etcd-1 etcd-2; do
  names=$names,DNS:$member,DNS:$member.etcd,DNS:$member.etcd.$namespace.svc
done
issue member etcd "$names"
issue client conclave DNS:client
issue backup backup DNS:backup
# Unlike mv, cp keeps the owner and mode of a file, and updates it in a container that mounts only that file.
cp "$new"/*.key "$new"/*.crt certificates
