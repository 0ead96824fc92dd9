# KEDA's credentials for Regent: an operator certificate with the viewer role.
#
#	regent pki issue AUTHORITY operator/keda FOLDER
#	regent role grant keda viewer --region eu
#	kubectl -n shop create secret generic regent --from-file=FOLDER
apiVersion: keda.sh/v1alpha1
kind: TriggerAuthentication
metadata:
  name: regent
  namespace: shop
spec:
  secretTargetRef:
    # For the metrics-api trigger:
    - {parameter: ca, name: regent, key: ca.pem}
    - {parameter: cert, name: regent, key: cert.pem}
    - {parameter: key, name: regent, key: key.pem}
    # For the external and external-push triggers:
    - {parameter: caCert, name: regent, key: ca.pem}
    - {parameter: tlsClientCert, name: regent, key: cert.pem}
    - {parameter: tlsClientKey, name: regent, key: key.pem}
