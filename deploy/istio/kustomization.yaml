# The Istio resources. The agents come from the Helm chart, with values.yaml.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: regent
resources:
- agent.yaml
