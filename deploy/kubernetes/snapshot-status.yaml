# Prints the revision of a snapshot, which a restore needs. See ../README.md, whose commands replace NAME.db.
apiVersion: v1
kind: Pod
metadata:
  name: etcd-snapshot-status
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  securityContext:
    runAsNonRoot: true
    runAsUser: 1000
    fsGroup: 1000
    seccompProfile: { type: RuntimeDefault }
  containers:
    - name: status
      image: quay.io/coreos/etcd:v3.7.5
      command: [etcdutl, snapshot, status, --write-out=json, /snapshots/NAME.db]
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: { drop: [ALL] }
      volumeMounts:
        - { name: snapshots, mountPath: /snapshots, readOnly: true }
  volumes:
    - name: snapshots
      persistentVolumeClaim: { claimName: etcd-snapshots }
