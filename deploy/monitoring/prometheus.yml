# Configuration for a Prometheus that runs alongside the workloads in deploy/kubernetes, without the Operator.
rule_files: [alerts.yml]
scrape_configs:
  - job_name: conclave-ui
    authorization: { credentials_file: token } # Beside this file. See ../README.md for how to create it.
    static_configs:
      - targets: ['conclave-ui:8379']
  - job_name: etcd
    static_configs:
      - targets: ['etcd-0.etcd:2381', 'etcd-1.etcd:2381', 'etcd-2.etcd:2381']
