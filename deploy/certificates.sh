#!/bin/sh
# Generates the TLS certificates for three etcd members and their clients.
#
# Usage: ./certificates.sh [NAMESPACE]
# NAMESPACE is the Kubernetes namespace in which etcd will run.
#
#   ca.key                                 private key of the CA; store it where no member can read it
#   certificates/ca.crt                    CA certificate, trusted by members and clients
#   certificates/member.crt, member.key    used by the members, for both client and peer connections
#   certificates/client.crt, client.key    used by your applications
#
# The member and client certificates are valid for one year. To renew them, run this script again before they expire.
# It reuses the CA, and members load the new files without a restart.
set -eu
umask 077
namespace=${1:-default}

names=IP:127.0.0.1,DNS:localhost,DNS:etcd,DNS:etcd.$namespace.svc
for member in etcd-0 etcd-1 etcd-2; do
  names=$names,DNS:$member,DNS:$member.etcd,DNS:$member.etcd.$namespace.svc
done

new_key() {
  openssl ecparam -name prime256v1 -genkey -noout -out "$1"
}

# issue FILE COMMON_NAME NAMES
issue() {
  new_key "certificates/$1.key"
  printf 'basicConstraints=critical,CA:FALSE\nextendedKeyUsage=serverAuth,clientAuth\nsubjectAltName=%s\n' "$3" > extensions
  openssl req -new -key "certificates/$1.key" -subj "/CN=$2" |
    openssl x509 -req -days 365 -CA certificates/ca.crt -CAkey ca.key -set_serial "0x$(openssl rand -hex 16)" \
      -extfile extensions -out "certificates/$1.crt"
  rm extensions
}

mkdir -p certificates
if [ ! -e ca.key ]; then
  new_key ca.key
  openssl req -new -x509 -days 3650 -key ca.key -subj '/CN=authority of etcd' -out certificates/ca.crt
fi
issue member etcd "$names"
issue client conclave DNS:client
