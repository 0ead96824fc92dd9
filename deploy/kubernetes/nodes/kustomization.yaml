# An agent on every node, which serves circuit checks to applications. cert-manager's
# csi-driver issues a certificate to each pod; see ../README.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: regent
resources:
- issuer.yaml
- daemonset.yaml
configMapGenerator:
- name: regent-agent
  files: [regent-agent.yaml]
