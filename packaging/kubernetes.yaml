# A cluster of three members; see docs/cluster/cluster-deployment.md. It needs a secret:
#   kubectl create secret generic queend \
#     --from-literal=raft-token="$(openssl rand -hex 32)" --from-literal=jwt-secret="$(openssl rand -hex 32)"

# For clients. It leads only to members that are ready.
apiVersion: v1
kind: Service
metadata:
  name: queend
spec:
  selector: {app.kubernetes.io/name: queend}
  ports:
    - {name: http, port: 6632, targetPort: http}
---
# For members. None is ready before they have found each other, so the names must not depend on that.
apiVersion: v1
kind: Service
metadata:
  name: queend-peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: queend}
  ports:
    - {name: peer, port: 7400, targetPort: peer}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: queend
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: queend}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: queend
spec:
  serviceName: queend-peers
  replicas: 3 # -members below must list them all
  podManagementPolicy: Parallel # one pod alone never becomes ready
  # With Parallel, a rolling update stops the last pod even while the first is down, which loses the majority.
  # Evict the pods instead, as the manual shows: an eviction obeys the disruption budget.
  updateStrategy:
    type: OnDelete
    rollingUpdate: null # removes the default from an existing StatefulSet, which would reject the change
  selector:
    matchLabels: {app.kubernetes.io/name: queend}
  template:
    metadata:
      labels: {app.kubernetes.io/name: queend}
    spec:
      terminationGracePeriodSeconds: 30
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: queend}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector:
                  matchLabels: {app.kubernetes.io/name: queend}
      volumes:
        - {name: tmp, emptyDir: {}}
      initContainers:
        - name: prepare
          image: &image queend
          args:
            - cluster
            - prepare
            - -advertise=$(POD_NAME).queend-peers:7400
            - -members=queend-0.queend-peers:7400,queend-1.queend-peers:7400,queend-2.queend-peers:7400
          env: &env
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - name: QUEEN_RAFT_TOKEN
              valueFrom:
                secretKeyRef: {name: queend, key: raft-token}
            - name: JWT_SECRET
              valueFrom:
                secretKeyRef: {name: queend, key: jwt-secret}
            - {name: QUEEN_RAFT_LISTEN, value: "0.0.0.0:7400"}
          volumeMounts: &mounts
            - {name: data, mountPath: /queen-data}
            - {name: tmp, mountPath: /tmp}
          securityContext: &restricted
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
      containers:
        - name: queend
          image: *image
          env: *env
          volumeMounts: *mounts
          securityContext: *restricted
          ports:
            - {name: http, containerPort: 6632}
            - {name: peer, containerPort: 7400}
          resources:
            requests: {cpu: "1", memory: 2Gi}
            limits: {memory: 2Gi}
          readinessProbe:
            httpGet: {path: /health, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
          # This route needs no leader and no token, and answers while the data is being read.
          livenessProbe:
            httpGet: {path: /metrics, port: http}
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 50Gi}
