# Saves a snapshot every hour, and keeps each snapshot for two days.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: etcd-snapshots
spec:
  # All members mount this volume during a restore. Use NFS, EFS, Filestore, Azure Files or CephFS, for example.
  accessModes: [ReadWriteMany]
  # storageClassName: choose a class that supports ReadWriteMany
  resources:
    requests: { storage: 100Gi }
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: etcd-snapshot
spec:
  schedule: '7 * * * *'
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 5
      template:
        metadata:
          labels: { app: etcd-snapshot }
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 1000
            fsGroup: 1000
            seccompProfile: { type: RuntimeDefault }
          initContainers:
            - name: save
              image: quay.io/coreos/etcd:v3.6.16
              command: [etcdctl, snapshot, save, /snapshots/$(JOB_NAME).db]
              env:
                - name: JOB_NAME # Ends with the scheduled time in minutes, so file names sort chronologically.
                  valueFrom: { fieldRef: { fieldPath: "metadata.labels['batch.kubernetes.io/job-name']" } }
                - { name: ETCDCTL_ENDPOINTS, value: 'https://etcd:2379' }
                - { name: ETCDCTL_CACERT, value: /certificates/ca.crt }
                - { name: ETCDCTL_CERT, value: /certificates/client.crt }
                - { name: ETCDCTL_KEY, value: /certificates/client.key }
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: { drop: [ALL] }
              volumeMounts:
                - { name: snapshots, mountPath: /snapshots }
                - { name: certificates, mountPath: /certificates, readOnly: true }
          containers:
            - name: tidy
              image: busybox:1.37
              command: [sh, -c, 'find /snapshots -name "*.db" -mmin +2880 -delete; ls -l /snapshots']
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: { drop: [ALL] }
              volumeMounts:
                - { name: snapshots, mountPath: /snapshots }
          volumes:
            - name: snapshots
              persistentVolumeClaim: { claimName: etcd-snapshots }
            - name: certificates
              secret: { secretName: etcd-client, defaultMode: 0440 }
