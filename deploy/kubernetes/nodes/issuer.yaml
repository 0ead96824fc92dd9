# The intermediate CA for the agents of one region. Regent rejects any other identity
# that it signs.
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: regent
spec:
  ca: {secretName: regent-issuer}
