# kubectl apply --filename deploy/kubernetes.yaml
# Three members behind the service `quorate`. It uses no TLS: let only those pods reach it that may read and write all keys.
# Not tested in Kubernetes; a test starts the same members without it.
#
# A member that has lost its volume, such as quorate-2, is refused by the others and restarts. Replace it:
#   kubectl exec quorate-0 -- quorate member replace quorate-2 --peer-urls http://quorate-2.quorate-peers:2380
# and meanwhile, with the join token that this prints:
#   kubectl create secret generic quorate-join --from-literal=token=TOKEN
# Its next start joins with it. Delete the secret afterwards.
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
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: quorate
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: quorate }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: quorate
spec:
  serviceName: quorate-peers
  replicas: 3
  # The first start needs every member at once.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: quorate }
  template:
    metadata:
      labels: { app: quorate }
    spec:
      terminationGracePeriodSeconds: 15
      securityContext: { runAsUser: 1000, runAsGroup: 1000, fsGroup: 1000 }
      containers:
        - name: quorate
          image: quorate
          env:
            - name: QUORATE_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            # Change the directory here: this variable takes precedence over ETCD_DATA_DIR and a file.
            - { name: QUORATE_DATA_DIR, value: /data/quorate }
            - { name: QUORATE_LISTEN_CLIENT_URLS, value: 'http://0.0.0.0:2379' }
            - { name: QUORATE_LISTEN_PEER_URLS, value: 'http://0.0.0.0:2380' }
            - { name: QUORATE_ADVERTISE_CLIENT_URLS, value: 'http://$(QUORATE_NAME).quorate-peers:2379' }
            - name: QUORATE_INITIAL_CLUSTER
              value: quorate-0=http://quorate-0.quorate-peers:2380,quorate-1=http://quorate-1.quorate-peers:2380,quorate-2=http://quorate-2.quorate-peers:2380
            - { name: QUORATE_INSECURE, value: 'true' }
            - name: QUORATE_JOIN_TOKEN
              valueFrom: { secretKeyRef: { name: quorate-join, key: token, optional: true } }
          ports:
            - { name: client, containerPort: 2379 }
            - { name: peer, containerPort: 2380 }
          readinessProbe:
            httpGet: { path: /readyz, port: client }
            periodSeconds: 5
          livenessProbe:
            httpGet: { path: /livez, port: client }
            periodSeconds: 10
            failureThreshold: 6
          resources:
            requests: { cpu: 250m, memory: 1Gi }
            limits: { memory: 1Gi }
          volumeMounts:
            - { name: data, mountPath: /data }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 10Gi } }
