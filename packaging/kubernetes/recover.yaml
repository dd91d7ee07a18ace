# Makes one node of farm.yaml the only member of its farm, after most volumes were lost for good.
# A running node holds its data folder, so scale the StatefulSet to 0 first: see install.md.
# Set the image, the claim of the remaining node, and the names of all other nodes.
apiVersion: batch/v1
kind: Job
metadata:
  name: farm-recover
  labels: {app.kubernetes.io/name: farm-recover}
spec:
  backoffLimit: 0
  template:
    metadata:
      labels: {app.kubernetes.io/name: farm-recover}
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
      containers:
        - name: farm
          image: registry.example.com/farm:VERSION
          # The folder is FARM_NODE_DATA of farm.yaml.
          args: [node, recover, --data, /var/lib/farm/data, --lost, "farm-1,farm-2"]
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/farm}
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: data-farm-0}
