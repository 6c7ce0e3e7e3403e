{{- $name := include "quorate.name" . -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: { app: {{ $name }} }
spec:
  selector: { app: {{ $name }} }
  ports:
    - { name: client, port: 2379 }
---
# Names for the members. They have to find each other before any of them is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-peers
  labels: { app: {{ $name }} }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: {{ $name }} }
  ports:
    - { name: client, port: 2379 }
    - { name: peer, port: 2380 }
