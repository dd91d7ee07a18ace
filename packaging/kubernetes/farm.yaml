# A farm of three nodes, for any namespace. Set the image, and create the secret first:
#
#   farm secret create farm.secret
#   kubectl create secret generic farm --from-file farm.secret
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: farm
  labels: {app.kubernetes.io/name: farm}
spec:
  replicas: 3
  serviceName: farm-peers
  # No pod is ready before a majority runs, so the first must not hold the others back.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels: {app.kubernetes.io/name: farm}
  template:
    metadata:
      labels: {app.kubernetes.io/name: farm}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app.kubernetes.io/name: farm}
      containers:
        - name: farm
          image: registry.example.com/farm:VERSION
          args: [node]
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            # Nodes know each other by name, because a new pod gets a new IP address.
            - {name: PEERS, value: "farm-peers.$(NAMESPACE).svc"}
            - {name: FARM_NODE_ADVERTISE, value: "$(POD).$(PEERS):7401"}
            - {name: FARM_NODE_ADVERTISE_RAFT, value: "$(POD).$(PEERS):7400"}
            - {name: FARM_NODE_JOIN, value: "farm-0.$(PEERS):7401,farm-1.$(PEERS):7401,farm-2.$(PEERS):7401"}
            - {name: FARM_NODE_BOOTSTRAP_EXPECT, value: "3"}
            - {name: FARM_NODE_ID, value: "$(POD)"}
            - {name: FARM_NODE_LISTEN, value: ":7401"}
            - {name: FARM_NODE_RAFT, value: ":7400"}
            - {name: FARM_NODE_HTTP, value: ":7402"}
            - {name: FARM_NODE_DATA, value: /var/lib/farm/data}
            - {name: FARM_NODE_SECRET, value: /etc/farm/farm.secret}
            - {name: FARM_NODE_LOG_FORMAT, value: json}
            # The defaults would be the CPUs and the memory of the whole machine.
            - {name: FARM_NODE_SLOTS, value: "2"}
            - {name: FARM_NODE_CPUS, value: "2"}
            - {name: FARM_NODE_MEMORY, value: 2GiB}
            - {name: FARM_NODE_OWN_MEMORY, value: 1GiB}
            # For "kubectl exec farm-0 -- farm status".
            - {name: FARM_ADDR, value: "127.0.0.1:7401"}
            - {name: FARM_TOKEN_FILE, value: /etc/farm/farm.secret}
          ports:
            - {name: raft, containerPort: 7400}
            - {name: api, containerPort: 7401}
            - {name: http, containerPort: 7402}
          # A node has an hour to load its data.
          startupProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 720
          livenessProbe:
            httpGet: {path: /livez, port: http}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 5
            timeoutSeconds: 5
          # 1 GiB for the node, and 1 GiB for each slot. If the kernel kills one cell for memory,
          # Kubernetes kills the whole container, so there is no limit.
          resources:
            requests: {cpu: "1", memory: 3Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/farm}
            - {name: secret, mountPath: /etc/farm, readOnly: true}
            - {name: tmp, mountPath: /tmp}
            - {name: work, mountPath: /var/tmp}
      volumes:
        - name: secret
          secret: {secretName: farm, defaultMode: 0440}
        - name: tmp
          emptyDir: {}
        # For the files of programs and commands, if FARM_NODE_ALLOW allows them.
        - name: work
          emptyDir: {}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 20Gi}
---
# The names of the pods. Nodes must find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: farm-peers
  labels: {app.kubernetes.io/name: farm}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: farm}
  ports:
    - {name: raft, port: 7400, targetPort: raft}
    - {name: api, port: 7401, targetPort: api}
    - {name: http, port: 7402, targetPort: http}
---
# The address for clients, the HTTP API and the dashboard. It leads only to ready nodes.
# Keep its name, which is in the certificates of the nodes.
apiVersion: v1
kind: Service
metadata:
  name: farm
  labels: {app.kubernetes.io/name: farm}
spec:
  selector: {app.kubernetes.io/name: farm}
  ports:
    - {name: api, port: 7401, targetPort: api}
    - {name: http, port: 7402, targetPort: http}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: farm
  labels: {app.kubernetes.io/name: farm}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: farm}
