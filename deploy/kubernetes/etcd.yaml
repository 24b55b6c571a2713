# A three-member etcd cluster, with a separate node and disk for each member.
# See ../README.md for startup, snapshots and restore.
apiVersion: v1
kind: Service
metadata:
  name: etcd
  labels: { app: etcd }
spec:
  clusterIP: None
  publishNotReadyAddresses: true # Members must resolve each other before they are ready.
  selector: { app: etcd }
  ports:
    - { name: client, port: 2379 }
    - { name: peer, port: 2380 }
---
# Evict at most one member at a time when nodes are drained.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: etcd
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: etcd }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: etcd
  labels: { app: etcd }
spec:
  serviceName: etcd
  replicas: 3
  podManagementPolicy: Parallel # The first member cannot become ready until a second one is running.
  selector:
    matchLabels: { app: etcd }
  template:
    metadata:
      labels: { app: etcd }
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          minDomains: 3 # With fewer nodes, a member stays pending. Otherwise one node would run a majority.
          whenUnsatisfiable: DoNotSchedule
          labelSelector: { matchLabels: { app: etcd } }
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: { matchLabels: { app: etcd } }
      containers:
        - name: etcd
          image: quay.io/coreos/etcd:v3.7.5
          command:
            - etcd
            - --name=$(POD_NAME)
            - --data-dir=/var/lib/etcd/data
            - --initial-cluster=etcd-0=https://etcd-0.etcd:2380,etcd-1=https://etcd-1.etcd:2380,etcd-2=https://etcd-2.etcd:2380
            - --initial-advertise-peer-urls=https://$(POD_NAME).etcd:2380
            - --advertise-client-urls=https://$(POD_NAME).etcd:2379
            - --listen-peer-urls=https://0.0.0.0:2380
            - --listen-client-urls=https://0.0.0.0:2379
            # Serve only gRPC on port 2379. On a TLS port that also serves HTTP, heavy reads can starve watches.
            - --listen-client-http-urls=https://127.0.0.1:2382
            - --listen-metrics-urls=http://0.0.0.0:2381
            # Compact history after ten minutes. Conclave does not need old revisions.
            - --auto-compaction-mode=periodic
            - --auto-compaction-retention=10m
            # 4 GiB. etcd rejects writes when it is over quota. The disk must hold twice this size, plus the WAL.
            - --quota-backend-bytes=4294967296
            # Compare the members' data at every start, and after every compaction.
            - --feature-gates=InitialCorruptCheck=true,CompactHashCheck=true
            # Reject clients and peers that have no certificate signed by the CA.
            - --client-cert-auth
            - --trusted-ca-file=/certificates/ca.crt
            - --cert-file=/certificates/member.crt
            - --key-file=/certificates/member.key
            - --peer-client-cert-auth
            - --peer-trusted-ca-file=/certificates/ca.crt
            - --peer-cert-file=/certificates/member.crt
            - --peer-key-file=/certificates/member.key
          envFrom: # Exists only while a member is replaced. Editing this template instead would restart the others.
            - configMapRef: { name: etcd-join, optional: true }
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            # Defaults for `kubectl exec etcd-0 -- etcdctl ...`
            - { name: ETCDCTL_ENDPOINTS, value: 'https://localhost:2379' }
            - { name: ETCDCTL_CACERT, value: /certificates/ca.crt }
            - { name: ETCDCTL_CERT, value: /certificates/member.crt }
            - { name: ETCDCTL_KEY, value: /certificates/member.key }
          ports:
            - { name: client, containerPort: 2379 }
            - { name: peer, containerPort: 2380 }
            - { name: metrics, containerPort: 2381 }
          # A restarted member does not respond on port 2379 until it has a quorum, and /health fails without a quorum.
          # Probing either would restart members that are waiting for their peers. /livez on port 2381 checks only
          # this member.
          startupProbe:
            httpGet: { path: /livez, port: metrics }
            periodSeconds: 5
            failureThreshold: 240
          livenessProbe:
            httpGet: { path: /livez, port: metrics }
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 30 # Defragmentation blocks a member for seconds per GiB.
          readinessProbe:
            httpGet: { path: /readyz, port: metrics }
            timeoutSeconds: 5
          resources: # No CPU limit, because a throttled member loses elections.
            requests: { cpu: '1', memory: 2Gi }
            limits: { memory: 8Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/etcd }
            - { name: certificates, mountPath: /certificates, readOnly: true }
      volumes:
        - name: certificates
          secret: { secretName: etcd-member, defaultMode: 0440 }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        # storageClassName: choose a class backed by fast SSDs
        resources:
          requests: { storage: 16Gi }
