#!/bin/sh
# Creates the secrets of compose.yaml in ./secrets. Run it again to renew the nodes' certificate; it
# keeps everything else. It uses openssl, because the host may have no `quartet` binary.
set -eu
cd "$(dirname "$0")"
umask 077
mkdir -p secrets
chmod 700 secrets
cd secrets

for name in cluster-secret password metrics-password grafana-password; do
  [ -s "$name" ] || openssl rand -hex 32 >"$name"
done
for name in ca.key node.key; do
  [ -s "$name" ] || openssl ecparam -name prime256v1 -genkey -noout -out "$name"
done

cat >openssl.cnf <<END
[req]
distinguished_name = subject
[subject]
[ca]
basicConstraints = critical, CA:true, pathlen:0
keyUsage = critical, keyCertSign
subjectKeyIdentifier = hash
[node]
basicConstraints = CA:false
keyUsage = critical, digitalSignature
extendedKeyUsage = serverAuth
authorityKeyIdentifier = keyid
subjectAltName = DNS:quartet-1, DNS:quartet-2, DNS:quartet-3, DNS:localhost, IP:127.0.0.1
END
[ -s ca.crt ] ||
  openssl req -config openssl.cnf -x509 -extensions ca -new -sha256 -days 3650 -key ca.key -subj '/CN=Quartet CA' -out ca.crt
# This overwrites node.crt in place, so running containers see the new certificate.
openssl req -config openssl.cnf -new -key node.key -subj '/CN=Quartet node' |
  openssl x509 -req -extfile openssl.cnf -extensions node -sha256 -days 365 -CA ca.crt -CAkey ca.key \
    -set_serial "0x$(openssl rand -hex 16)" -out node.crt
rm openssl.cnf

# Compose mounts each file with its owner and mode, and the containers run as other users. On the
# host, the directory's mode protects the files.
chmod 644 cluster-secret password metrics-password grafana-password ca.crt node.crt node.key
echo "the secrets are in $PWD"
