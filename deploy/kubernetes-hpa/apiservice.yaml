# Registers Regent's controllers as the External Metrics API provider, which the
# HorizontalPodAutoscaler reads (hpa.yaml). A cluster can have only one such
# provider. If KEDA is installed, use keda.yaml instead.
#
# Run the controllers with --http-address 0.0.0.0:7413. Every member serves the
# replicated decisions, so the Service may select all of them. Their certificates
# must include the Service's name:
#
#	regent pki issue AUTHORITY member/1 FOLDER --host regent.regent.svc
#
# Requests come from the API server's front proxy, after Kubernetes RBAC has
# authorized the user. The proxy has its own CA; pass it to --front-proxy:
#
#	kubectl -n kube-system get configmap extension-apiserver-authentication \
#	    -o jsonpath='{.data.requestheader-client-ca-file}' > front-proxy.pem
#
# In that ConfigMap, requestheader-allowed-names has the value for
# --front-proxy-name.
apiVersion: apiregistration.k8s.io/v1
kind: APIService
metadata:
  name: v1beta1.external.metrics.k8s.io
spec:
  group: external.metrics.k8s.io
  version: v1beta1
  groupPriorityMinimum: 100
  versionPriority: 100
  service:
    name: regent
    namespace: regent
    port: 7413
  caBundle: "" # base64 -w0 AUTHORITY/ca.pem
