# The headless Service `regentd` gives each pod a DNS name for the agents. The
# numbered Services give each member a stable IP address for Raft. They include pods
# that are not ready, because a member becomes ready only after it reaches its peers.
# The Service `regent` sends HTTP clients to any ready member.
apiVersion: v1
kind: Service
metadata:
  name: regentd
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: regentd}
  ports:
  - {name: agents, port: 7410}
  - {name: http, port: 7413}
  - {name: operators, port: 7415}
---
apiVersion: v1
kind: Service
metadata:
  name: regentd-1
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: regentd-0}
  ports:
  - {name: members, port: 7414}
---
apiVersion: v1
kind: Service
metadata:
  name: regentd-2
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: regentd-1}
  ports:
  - {name: members, port: 7414}
---
apiVersion: v1
kind: Service
metadata:
  name: regentd-3
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: regentd-2}
  ports:
  - {name: members, port: 7414}
---
apiVersion: v1
kind: Service
metadata:
  name: regent
spec:
  selector: {app.kubernetes.io/name: regentd}
  ports:
  - {name: http, port: 7413}
