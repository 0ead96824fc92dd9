# KEDA's credentials for Regent: an operator certificate with the viewer role.
# With keda.enabled=true, the chart issues it in the Secret regent-operator-keda.
# Replicate that Secret to this namespace, and grant the role:
#
#	regent auth role grant keda viewer --region default --namespace shop
apiVersion: keda.sh/v1alpha1
kind: TriggerAuthentication
metadata:
  name: regent
  namespace: shop
spec:
  secretTargetRef:
    # For the metrics-api trigger:
    - {parameter: ca, name: regent-operator-keda, key: ca.crt}
    - {parameter: cert, name: regent-operator-keda, key: tls.crt}
    - {parameter: key, name: regent-operator-keda, key: tls.key}
    # For the external and external-push triggers:
    - {parameter: caCert, name: regent-operator-keda, key: ca.crt}
    - {parameter: tlsClientCert, name: regent-operator-keda, key: tls.crt}
    - {parameter: tlsClientKey, name: regent-operator-keda, key: tls.key}
