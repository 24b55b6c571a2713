# Saves a snapshot every hour, and keeps each snapshot for two days, or until its space is needed.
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
      activeDeadlineSeconds: 3000 # A job that hangs would block all later jobs.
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
            # Deletes the oldest snapshots until the next one fits, but only those older than the newest intact one.
            - name: make-room
              image: busybox:1.37
              command:
                - sh
                - -euc
                - |
                  cd /snapshots
                  rm -f ./*.db.part
                  half=$(($(stat -f -c %b .) * $(stat -f -c %S .) / 2048)) # The volume holds at least two snapshots.
                  missing=$(((ROOM_MIB * 1024 < half ? ROOM_MIB * 1024 : half) - $(stat -f -c %a .) * $(stat -f -c %S .) / 1024)) # in KiB
                  [ $missing -gt 0 ] || exit 0
                  is_intact() { # A snapshot ends with the SHA-256 of its contents.
                    [ "$(head -c -32 "$1" | sha256sum | cut -c -64)" = "$(tail -c 32 "$1" | od -An -v -tx1 | tr -d ' \n')" ]
                  }
                  ls -t ./*.db | {
                    while read -r file && ! is_intact "$file"; do echo "$file is damaged" >&2; done
                    sed '1!G; h; $!d' # Print the remaining names in reverse, oldest first.
                  } | while [ $missing -gt 0 ] && read -r file; do
                    missing=$((missing - $(du -k "$file" | cut -f 1)))
                    rm -fv "$file"
                  done
              env:
                - { name: ROOM_MIB, value: '5120' } # More than the quota in etcd.yaml, which limits a snapshot's size.
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: { drop: [ALL] }
              volumeMounts:
                - { name: snapshots, mountPath: /snapshots }
            - name: save
              image: quay.io/coreos/etcd:v3.7.5
              command: [etcdctl, snapshot, save, /snapshots/$(JOB_NAME).db]
              env:
                - name: JOB_NAME # Ends with the scheduled time in minutes, so file names sort chronologically.
                  valueFrom: { fieldRef: { fieldPath: "metadata.labels['batch.kubernetes.io/job-name']" } }
                - { name: ETCDCTL_ENDPOINTS, value: 'https://etcd:2379' }
                - { name: ETCDCTL_CACERT, value: /certificates/ca.crt }
                - { name: ETCDCTL_CERT, value: /certificates/backup.crt }
                - { name: ETCDCTL_KEY, value: /certificates/backup.key }
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: { drop: [ALL] }
              volumeMounts:
                - { name: snapshots, mountPath: /snapshots }
                - { name: certificates, mountPath: /certificates, readOnly: true }
          containers:
            - name: tidy # Runs only after a successful save, so snapshots do not expire while backups fail.
              image: busybox:1.37
              command: [sh, -c, 'find /snapshots -name "*.db" -mmin +2880 -exec rm -f {} +; ls -l /snapshots']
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
              secret: { secretName: etcd-backup, defaultMode: 0440 }
