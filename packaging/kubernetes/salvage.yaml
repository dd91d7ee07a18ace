# Saves the volumes of farm.yaml after a panic of the scheduler, and restores them as a paused farm in
# the folder "restored" of the first volume. It changes no data folder.
# A running node holds its data folder, so scale the StatefulSet to 0 first: see install.md.
# Set the image. To leave out a volume, remove it from --data, volumeMounts and volumes.
apiVersion: batch/v1
kind: Job
metadata:
  name: farm-salvage
  labels: {app.kubernetes.io/name: farm-salvage}
spec:
  backoffLimit: 0
  template:
    metadata:
      labels: {app.kubernetes.io/name: farm-salvage}
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        - name: backup
          image: registry.example.com/farm:VERSION
          # Each folder is FARM_NODE_DATA of farm.yaml, in its volume.
          args: [backup, --data, /mnt/farm-0/data, --data, /mnt/farm-1/data, --data, /mnt/farm-2/data, /mnt/farm-0/salvage.backup]
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: farm-0, mountPath: /mnt/farm-0}
            - {name: farm-1, mountPath: /mnt/farm-1, readOnly: true}
            - {name: farm-2, mountPath: /mnt/farm-2, readOnly: true}
            - {name: tmp, mountPath: /tmp}
      containers:
        - name: restore
          image: registry.example.com/farm:VERSION
          args: [restore, --paused, --keep-tokens, --id, farm-0, --data, /mnt/farm-0/restored, /mnt/farm-0/salvage.backup]
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: farm-0, mountPath: /mnt/farm-0}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: farm-0
          persistentVolumeClaim: {claimName: data-farm-0}
        - name: farm-1
          persistentVolumeClaim: {claimName: data-farm-1}
        - name: farm-2
          persistentVolumeClaim: {claimName: data-farm-2}
        # It needs room for twice state.db, and for all folders raft.
        - name: tmp
          emptyDir: {}
