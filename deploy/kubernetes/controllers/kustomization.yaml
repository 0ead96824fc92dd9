# Three controllers. Their certificates are in the Secrets regentd-1, regentd-2 and
# regentd-3; see ../README.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: regent
resources:
- services.yaml
- statefulset.yaml
configMapGenerator:
- name: regentd
  files: [regentd.yaml, start]
