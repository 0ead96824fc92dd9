# An agent that scales the workloads in its own namespace. Its certificate is in the
# Secret regent-scaler; see ../README.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: shop
resources:
- role.yaml
- deployment.yaml
configMapGenerator:
- name: regent-scaler
  files: [regent-agent.yaml]
