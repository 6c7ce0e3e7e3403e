# Written by `node scripts/chart.mjs` from deploy/helm/quorate.
# Three members behind the Service `quorate`, without TLS: every pod that reaches it can read and write all keys.
# For TLS, render the chart yourself, as docs/helm.md describes. Otherwise no pod starts until you accept that risk:
#
#   kubectl create configmap quorate-insecure --from-literal=accept=true
#
# To install it:
#
#   kubectl create secret generic quorate-cluster --from-literal=secret="$(openssl rand -hex 32)"
#   kubectl apply --filename deploy/kubernetes.yaml
#   kubectl wait pod/quorate-0 --for=create
#   kubectl wait pod/quorate-0 --for=jsonpath={.status.phase}=Running --timeout=5m
#   kubectl exec quorate-0 -- quorate init
#
# Before you apply this over a running cluster, read docs/upgrades.md.
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: quorate
  labels: { app.kubernetes.io/name: quorate, app.kubernetes.io/instance: "quorate" }
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: quorate }
---
# A container reads this at each start. So scaling restarts no pod, and no member starts with an outdated list.
apiVersion: v1
kind: ConfigMap
metadata:
  name: quorate-members
  labels: { app.kubernetes.io/name: quorate, app.kubernetes.io/instance: "quorate" }
  annotations: { quorate/chart: "quorate" }
data:
  QUORATE_INITIAL_CLUSTER: quorate-0=http://quorate-0.quorate-peers:2380,quorate-1=http://quorate-1.quorate-peers:2380,quorate-2=http://quorate-2.quorate-peers:2380
---
apiVersion: v1
kind: Service
metadata:
  name: quorate
  labels: { app: quorate }
spec:
  selector: { app: quorate }
  ports:
    - { name: client, port: 2379 }
---
# Names for the members. They have to find each other before any of them is ready.
apiVersion: v1
kind: Service
metadata:
  name: quorate-peers
  labels: { app: quorate }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: quorate }
  ports:
    - { name: client, port: 2379 }
    - { name: peer, port: 2380 }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: quorate
  labels: { app.kubernetes.io/name: quorate, app.kubernetes.io/instance: "quorate" }
  annotations:
    kubernetes.io/description: Pods with empty volumes wait. For a new cluster, run `quorate init` once in quorate-0.
spec:
  serviceName: quorate-peers
  replicas: 3
  # No member is ready without a majority, so they have to start together.
  podManagementPolicy: Parallel
  minReadySeconds: 5
  selector:
    matchLabels: { app: quorate }
  template:
    metadata:
      labels:
        app: quorate
    spec:
      terminationGracePeriodSeconds: 15
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 1000
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector: { matchLabels: { app: quorate } }
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: { matchLabels: { app: quorate } }
      containers:
        - name: quorate
          image: quorate:0.10.0
          imagePullPolicy: IfNotPresent
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          args: [serve]
          envFrom:
            - configMapRef: { name: quorate-members }
            # For settings of a single start, such as after a lost majority.
            - configMapRef: { name: quorate-setup, optional: true }
          env:
            - name: QUORATE_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - { name: QUORATE_ADVERTISE_CLIENT_URLS, value: "http://$(QUORATE_NAME).quorate-peers.$(NAMESPACE).svc:2379" }
            - { name: QUORATE_AUTO_COMPACTION_MODE, value: "periodic" }
            - { name: QUORATE_AUTO_COMPACTION_RETENTION, value: "5m" }
            - { name: QUORATE_AUTO_JOIN, value: "true" }
            - { name: QUORATE_CLUSTER_SECRET_FILE, value: "/etc/quorate/cluster/secret" }
            - { name: QUORATE_COMPACT_WHEN_FULL, value: "true" }
            - { name: QUORATE_DATA_DIR, value: "/data/quorate" }
            - { name: QUORATE_HOST_WHITELIST, value: "quorate,quorate.$(NAMESPACE),quorate.$(NAMESPACE).svc,quorate.$(NAMESPACE).svc.cluster.local,quorate-peers,quorate-peers.$(NAMESPACE),quorate-peers.$(NAMESPACE).svc,quorate-peers.$(NAMESPACE).svc.cluster.local,$(QUORATE_NAME).quorate-peers,$(QUORATE_NAME).quorate-peers.$(NAMESPACE),$(QUORATE_NAME).quorate-peers.$(NAMESPACE).svc,$(QUORATE_NAME).quorate-peers.$(NAMESPACE).svc.cluster.local" }
            - { name: QUORATE_INSECURE, valueFrom: { configMapKeyRef: { name: quorate-insecure, key: accept } } }
            - { name: QUORATE_LISTEN_CLIENT_URLS, value: "http://[::]:2379" }
            - { name: QUORATE_LISTEN_METRICS_URLS, value: "http://[::]:2381" }
            - { name: QUORATE_LISTEN_PEER_URLS, value: "http://[::]:2380" }
            # For commands in `kubectl exec`.
            - { name: QUORATE_ENDPOINTS, value: "$(QUORATE_NAME).quorate-peers:2379" }
          ports:
            - { name: client, containerPort: 2379 }
            - { name: peer, containerPort: 2380 }
            - { name: metrics, containerPort: 2381 }
          readinessProbe:
            httpGet: { path: /readyz, port: metrics }
            periodSeconds: 5
            timeoutSeconds: 3
          livenessProbe:
            httpGet: { path: /livez, port: metrics }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 250m
              memory: 1Gi
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: cluster, mountPath: /etc/quorate/cluster, readOnly: true }
      volumes:
        - name: cluster
          secret: { secretName: "quorate-cluster", defaultMode: 288 }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 10Gi } }
