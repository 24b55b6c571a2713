# A three-member etcd cluster on one machine. It stays available while one member is down, being upgraded or being
# defragmented. To survive the loss of a machine, use kubernetes/. See README.md for startup, snapshots and restore.

x-member: &member
  image: quay.io/coreos/etcd:v3.7.5
  restart: unless-stopped
  healthcheck: # Shown by `docker compose ps`. A failing check does not restart the container.
    test: [CMD, etcdctl, endpoint, health]
    interval: 10s
    timeout: 10s

x-settings: &settings # Compact history after ten minutes. Conclave does not need old revisions.
  ETCD_AUTO_COMPACTION_MODE: periodic
  ETCD_AUTO_COMPACTION_RETENTION: 10m
  # 4 GiB. etcd rejects writes when it is over quota.
  ETCD_QUOTA_BACKEND_BYTES: '4294967296'
  # Compare the members' data at every start, and after every compaction.
  ETCD_FEATURE_GATES: InitialCorruptCheck=true,CompactHashCheck=true
  ETCD_DATA_DIR: /var/lib/etcd/data
  ETCD_INITIAL_CLUSTER: etcd-0=https://etcd-0:2380,etcd-1=https://etcd-1:2380,etcd-2=https://etcd-2:2380
  ETCD_INITIAL_CLUSTER_STATE: ${CLUSTER_STATE:-new} # Matters only to a member that has no data.
  ETCD_LISTEN_PEER_URLS: https://0.0.0.0:2380
  ETCD_LISTEN_CLIENT_URLS: https://0.0.0.0:2379
  # Serve only gRPC on port 2379. On a TLS port that also serves HTTP, heavy reads can starve watches.
  ETCD_LISTEN_CLIENT_HTTP_URLS: https://0.0.0.0:2382
  # Reject clients and peers that have no certificate signed by the CA.
  ETCD_CLIENT_CERT_AUTH: 'true'
  ETCD_TRUSTED_CA_FILE: /certificates/ca.crt
  ETCD_CERT_FILE: /certificates/member.crt
  ETCD_KEY_FILE: /certificates/member.key
  ETCD_PEER_CLIENT_CERT_AUTH: 'true'
  ETCD_PEER_TRUSTED_CA_FILE: /certificates/ca.crt
  ETCD_PEER_CERT_FILE: /certificates/member.crt
  ETCD_PEER_KEY_FILE: /certificates/member.key
  # Defaults for `etcdctl` inside the containers, which saves the snapshots.
  ETCDCTL_ENDPOINTS: https://localhost:2379
  ETCDCTL_CACERT: /certificates/ca.crt
  ETCDCTL_CERT: /certificates/backup.crt
  ETCDCTL_KEY: /certificates/backup.key

services:
  etcd-0:
    <<: *member
    environment:
      <<: *settings
      ETCD_NAME: etcd-0
      ETCD_INITIAL_ADVERTISE_PEER_URLS: https://etcd-0:2380
      ETCD_ADVERTISE_CLIENT_URLS: https://etcd-0:2379
    volumes: ['etcd-0:/var/lib/etcd', './certificates:/certificates:ro', './snapshots:/snapshots']
    ports: ['127.0.0.1:12379:2379']

  etcd-1:
    <<: *member
    environment:
      <<: *settings
      ETCD_NAME: etcd-1
      ETCD_INITIAL_ADVERTISE_PEER_URLS: https://etcd-1:2380
      ETCD_ADVERTISE_CLIENT_URLS: https://etcd-1:2379
    volumes: ['etcd-1:/var/lib/etcd', './certificates:/certificates:ro', './snapshots:/snapshots']
    ports: ['127.0.0.1:22379:2379']

  etcd-2:
    <<: *member
    environment:
      <<: *settings
      ETCD_NAME: etcd-2
      ETCD_INITIAL_ADVERTISE_PEER_URLS: https://etcd-2:2380
      ETCD_ADVERTISE_CLIENT_URLS: https://etcd-2:2379
    volumes: ['etcd-2:/var/lib/etcd', './certificates:/certificates:ro', './snapshots:/snapshots']
    ports: ['127.0.0.1:32379:2379']

volumes:
  etcd-0:
  etcd-1:
  etcd-2:
