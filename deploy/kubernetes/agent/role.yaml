# The agent's least-privilege RBAC role. Remove the kinds that it does not scale.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: regent-scaler
rules:
- apiGroups: [apps]
  resources: [deployments, statefulsets, replicasets]
  verbs: [get]
- apiGroups: [apps]
  resources: [deployments/scale, statefulsets/scale, replicasets/scale]
  verbs: [get, patch]
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: regent-scaler
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: regent-scaler
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: regent-scaler
subjects:
- kind: ServiceAccount
  name: regent-scaler
  namespace: shop
