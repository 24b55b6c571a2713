# The equivalent of prometheus.yml for the Prometheus Operator. See ../README.md for how to load the alert rules.
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: conclave-ui
spec:
  selector:
    matchLabels: { app: conclave-ui }
  endpoints:
    - port: http
      honorLabels: true # Otherwise the pod's Kubernetes namespace replaces the `namespace` label of Conclave's metrics.
      authorization:
        credentials: { name: conclave-ui, key: token }
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: etcd
spec:
  selector:
    matchLabels: { app: etcd }
  podMetricsEndpoints:
    - port: metrics
