# Values of the Regent chart. `regent help kubernetes` is the installation guide.

# Replaces the prefix of all object names, which is derived from the release name.
fullnameOverride: ""
# Labels for all objects.
commonLabels: {}

# The image that deploy/Dockerfile builds.
image:
  repository: regent
  tag: "" # The default is the chart's appVersion.
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The name of the Regent cluster in certificates. It cannot change after installation.
clusterName: regent
# The region of this Kubernetes cluster: the first part of every target's key.
region: default
# The address on which all pods listen. Use "[::]" in an IPv6 cluster.
listenAddress: 0.0.0.0

crds:
  install: true
  # Keep the CRDs, and with them all custom resources, at uninstallation.
  keep: true

controller:
  # Disable for an agent-only installation, and set agent.controllers.
  enabled: true
  # 1, 3, 5 or 7. After a change, the leader adds or removes the members.
  replicas: 3
  # With OnDelete, an upgrade restarts no controller until you delete its pod.
  updateStrategy: RollingUpdate
  persistence:
    size: 10Gi
    storageClass: "" # The default is the cluster's default class.
  podDisruptionBudget:
    enabled: true
  # One Service per member, through which agents in other clusters connect.
  agentService:
    enabled: false
    type: LoadBalancer
    annotations: {}
    loadBalancerSourceRanges: []
  # The regions of agent-only installations. Their agents get certificates, and may
  # sync custom resources.
  remoteRegions: []
  # Further keys of regentd's configuration file.
  config:
    # Divides the 15 s period of imported rate limits. With 10s, each step would take 20 s.
    scaling-interval: 5s
  resources:
    requests: {cpu: 250m, memory: 256Mi}
  # For a cloud identity, such as {eks.amazonaws.com/role-arn: ARN}. agent and nodeAgents
  # accept this key too.
  serviceAccount:
    annotations: {}
  # agent, nodeAgents and certificates accept the remaining keys too.
  # A controller's node can read the CA's key. In production, select trusted nodes by a label
  # that a node cannot give itself, such as {node-restriction.kubernetes.io/regent: "true"}.
  nodeSelector: {}
  tolerations: []
  affinity: {}
  # By default, two controllers share a node only if every node has one, and they prefer
  # separate zones. The same holds for the agents. An entry here changes the constraint
  # with its topologyKey, or adds one.
  topologySpreadConstraints: []
  priorityClassName: ""
  podLabels: {}
  podAnnotations: {}
  # For a proxy, a private CA or an S3 key, see `regent help company-networks`.
  extraEnv: []
  extraVolumes: []
  extraVolumeMounts: []

# The agents that read metrics, scale workloads and sync custom resources.
agent:
  enabled: true
  # With 2, one agent is active, and the other takes over if it fails.
  replicas: 2
  podDisruptionBudget:
    enabled: true
  # For an agent-only installation: the address of every controller, as HOST[:PORT].
  controllers: []
  # Instead of issued certificates, use the Secrets with this name and the suffixes -1 and
  # -2. They hold those of agent/REGION/kubernetes-1 and -2.
  existingSecret: ""
  # Further keys of regent-agent's configuration file.
  config:
    # Limits a request to scale. A lease moves 10 s plus this time after its holder fails.
    hook-timeout: 5s
  resources:
    requests: {cpu: 100m, memory: 128Mi}

# An agent on every node, which serves circuit checks to applications and proxies.
# Each enrolls with this release's controllers.
# An application sends a service account token for the audience "regent", and can use
# only the circuits and targets of its own namespace.
nodeAgents:
  enabled: false
  # Read each pod's CPU time and traffic every second, so that a target with a goal for CPU doubles
  # within seconds of a surge. This mounts the host's /proc and /sys/fs/cgroup read-only, which
  # needs the Pod Security level "privileged" in the release's namespace.
  # See `regent help threat-model`.
  cpuCounters: false
  # If config has grpc-address, the Service also gets that port.
  # With pod-http-address: "", applications must use TLS.
  config: {}
  resources:
    requests: {cpu: 50m, memory: 64Mi}
  # A pod reaches only the agent of its own node, so a tainted node needs one too.
  tolerations: [{operator: Exists}]
  nodeSelector: {kubernetes.io/os: linux}

# The cluster's Envoy or HAProxy pods. The agent scrapes them every second for the ScalingTargets
# that have ingressBackends. `regent help kubernetes-ingress` lists the kinds and their ports.
ingressProxies: []
# - {kind: contour, namespace: projectcontour, selector: app.kubernetes.io/component=envoy}

rbac:
  # If false, create the roles and the admission policy `quorum` yourself, as
  # `helm template` shows them by default.
  create: true
  # Limit the agent to these namespaces, which must exist. The default is all.
  namespaces: []
  # Namespaces, besides the release's, whose ConfigMaps a PolicyBundle may name.
  bundleNamespaces: []
  # Resources with a /scale subresource, in addition to the built-in workloads.
  scalableResources:
  - {apiGroup: argoproj.io, resources: [rollouts]}
  # Let the agent patch pods. A target that scrapes its pods' running jobs needs this to remove
  # idle pods first. Kubernetes cannot limit the right to annotations. Unless `namespaces` leaves
  # out the release's namespace, the agents then run only beside a controller.
  patchPods: false
  # Add ScalingTargets, Circuits and RuleSets to the built-in roles view, edit and admin.
  aggregateToUserRoles: true

certificates:
  # job: a Job creates a CA and the certificates, and a CronJob renews them.
  # cert-manager: the chart creates Certificate resources.
  provider: job
  # Each controller's certificate lasts a twelfth less than the previous one's.
  validityDays: 365
  renewalSchedule: "17 3 * * *"
  # For cert-manager: an issuer that only Regent uses. The default is a new CA.
  issuerRef: {}
  # Further DNS names for the controllers' certificates.
  extraHosts: []
  # Users who get a client certificate, in the Secret regent-operator-NAME.
  operators: []
  # The Job and the CronJob run only beside a controller. A nodeSelector or an affinity here
  # narrows that choice, and must leave at least one controller's node.
  resources:
    requests: {cpu: 10m, memory: 32Mi}

# The default server for PromQL queries. CPU and memory targets need none.
prometheus:
  url: ""
  # A Secret whose key `headers` has one "Name: value" per line.
  headersSecret: ""
  # A Secret with ca.pem and, for a client certificate, cert.pem and key.pem.
  pkiSecret: ""
  # aws, google or azure: log in with the identity of controller.serviceAccount.
  identity: ""
  # A proxy's URL, or "environment" for the variables in controller.extraEnv.
  proxy: ""
  # Further servers by name, each with the five keys above. `allow` optionally lists
  # the namespaces whose targets may use a server, as REGION/NAMESPACE.
  servers: {}

# Serve the External Metrics API, so that an HPA can follow Regent. A cluster can have
# only one such provider; KEDA and prometheus-adapter are others.
externalMetrics:
  enabled: false
  # The common name of the API server's front proxy. The default is detected.
  frontProxyName: ""

# Serve KEDA's external scaler protocol, and issue a certificate for the user keda.
keda:
  enabled: false

networkPolicy:
  enabled: true
  # The peers that may reach the HTTP, gRPC and admin ports, which all authenticate
  # their clients. The default is any peer, because the API server's address varies.
  clients: []

# These two need the Prometheus Operator.
serviceMonitor:
  enabled: false
  interval: 30s
  labels: {}
prometheusRule:
  enabled: false
  # Prefix of each runbook_url, such as https://docs.example/manual.html#runbooks/.
  # The default is the manual that the regent package installs.
  runbookUrl: ""
  labels: {}

# These satisfy the Pod Security Standard `restricted`. On OpenShift, set the three
# IDs to null. With nodeAgents.cpuCounters, the node agents have their own user and group ID.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}

# Further manifests, which may contain template expressions.
extraObjects: []
