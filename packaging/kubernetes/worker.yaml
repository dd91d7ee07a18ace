# Workers for the farm of farm.yaml, in the same namespace. Set the image, and store a token first:
#
#   kubectl exec farm-0 -- farm token create --worker --expires never > worker.token
#   kubectl create secret generic farm-worker --from-file worker.token
apiVersion: apps/v1
kind: Deployment
metadata:
  name: farm-worker
  labels: {app.kubernetes.io/name: farm-worker}
spec:
  replicas: 4
  selector:
    matchLabels: {app.kubernetes.io/name: farm-worker}
  template:
    metadata:
      labels: {app.kubernetes.io/name: farm-worker}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # This must be at least five seconds more than FARM_WORKER_DRAIN_TIMEOUT.
      terminationGracePeriodSeconds: 70
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      # A worker opens no port, so it has no probes.
      containers:
        - name: farm
          image: registry.example.com/farm:VERSION
          args: [worker]
          env:
            - name: FARM_WORKER_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - {name: FARM_WORKER_JOIN, value: "farm:7401"}
            - {name: FARM_WORKER_TOKEN_FILE, value: /etc/farm/worker.token}
            - {name: FARM_WORKER_DRAIN_TIMEOUT, value: 1m}
            - {name: FARM_WORKER_LOG_FORMAT, value: json}
            # Remove the sign to run more than cells. Their files are in /var/tmp. The image of farm has no
            # shell and no other command, so commands need an image of your own: see workers.md.
            #- {name: FARM_WORKER_ALLOW, value: "programs,commands"}
            # The defaults would be the CPUs and the memory of the whole machine.
            - {name: FARM_WORKER_SLOTS, value: "4"}
            - {name: FARM_WORKER_CPUS, value: "4"}
            - {name: FARM_WORKER_MEMORY, value: 4GiB}
          # 1 GiB for the worker, and the memory that it offers. If the kernel kills one cell for memory,
          # Kubernetes kills the whole container, so there is no limit.
          resources:
            requests: {cpu: "4", memory: 5Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: token, mountPath: /etc/farm, readOnly: true}
            - {name: tmp, mountPath: /tmp}
            - {name: work, mountPath: /var/tmp}
      volumes:
        - name: token
          secret: {secretName: farm-worker, defaultMode: 0440}
        - name: tmp
          emptyDir: {}
        - name: work
          emptyDir: {}
