# Runs `conclave ui`, which serves a read-only dashboard and Prometheus metrics.
# See ../README.md for how to create the access token and open the dashboard.
apiVersion: v1
kind: Service
metadata:
  name: conclave-ui
  labels: { app: conclave-ui }
spec:
  selector: { app: conclave-ui }
  ports:
    - { name: http, port: 8379, targetPort: http }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: conclave-ui
  labels: { app: conclave-ui }
spec:
  replicas: 1 # Every replica would export the same metrics.
  selector:
    matchLabels: { app: conclave-ui }
  template:
    metadata:
      labels: { app: conclave-ui }
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        fsGroup: 1000
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: ui
          image: shop # Your image, with conclave in the node_modules of its working directory.
          # For IPv6 pods, replace 0.0.0.0 with '::', including the quotes.
          command: [node, node_modules/conclave/dist/cli/main.js, ui, --listen, 0.0.0.0]
          env:
            - name: CONCLAVE_ENDPOINTS
              value: https://etcd-0.etcd:2379,https://etcd-1.etcd:2379,https://etcd-2.etcd:2379
            - { name: CONCLAVE_CA_FILE, value: /certificates/ca.crt }
            - { name: CONCLAVE_CERT_FILE, value: /certificates/client.crt }
            - { name: CONCLAVE_KEY_FILE, value: /certificates/client.key }
            - { name: CONCLAVE_UI_TOKEN_FILE, value: /token/token }
          ports:
            - { name: http, containerPort: 8379 }
          # `/` is a static page that needs neither the token nor etcd. The dashboard must stay up during an etcd outage
          # so that it can report the outage.
          livenessProbe:
            httpGet: { path: /, port: http }
            timeoutSeconds: 5
          readinessProbe:
            httpGet: { path: /, port: http }
            timeoutSeconds: 5
          resources:
            requests: { cpu: 50m, memory: 128Mi }
            limits: { memory: 512Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: certificates, mountPath: /certificates, readOnly: true }
            - { name: token, mountPath: /token, readOnly: true }
      volumes:
        - name: certificates
          secret: { secretName: etcd-client, defaultMode: 0440 }
        - name: token
          secret: { secretName: conclave-ui, defaultMode: 0440 }
