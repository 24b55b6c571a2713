# A StatefulSet patch that restores members with empty disks from a snapshot. See ../README.md, whose commands
# replace NAME.db and BUMP.
spec:
  replicas: 3
  template:
    spec:
      initContainers:
        - name: restore
          image: quay.io/coreos/etcd:v3.7.5
          command:
            - etcdutl
            - snapshot
            - restore
            - /snapshots/NAME.db
            - --data-dir=/var/lib/etcd/data
            - --name=$(POD_NAME)
            - --initial-cluster=etcd-0=https://etcd-0.etcd:2380,etcd-1=https://etcd-1.etcd:2380,etcd-2=https://etcd-2.etcd:2380
            - --initial-advertise-peer-urls=https://$(POD_NAME).etcd:2380
            # Keep new fencing tokens higher than every token issued before the restore. See ../revision-bump.sh.
            - --bump-revision=BUMP
            - --mark-compacted
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/etcd }
            - { name: snapshots, mountPath: /snapshots, readOnly: true }
      volumes:
        - name: snapshots
          persistentVolumeClaim: { claimName: etcd-snapshots }
