# Configuration of regent-agent. Every key is also a flag (--KEY VALUE), which wins
# over this file. What is commented out is the default, or an example where
# there is none.

# This agent's name, unlike that of any other.
#id: node-1

# The region whose decisions it obeys.
#region: eu

# Where the last good state is kept; empty for nowhere.
#data-dir: /var/lib/regent-agent

# Each as FEED,ASK,REPORT: three nng URLs.
#controllers: ['tcp://127.0.0.1:7410,tcp://127.0.0.1:7411,tcp://127.0.0.1:7412']

# Where applications ask and report; empty for nowhere. Beyond loopback over TLS, with pki.
#http-address: 127.0.0.1:7420

# Where proxies ask by gRPC, and OpenTelemetry sends metrics, as 127.0.0.1:7421; empty for nowhere. Who may is said by the same keys as for http-address.
#grpc-address:

# Which circuit a proxy's request is for, where the proxy does not say: HOST/PREFIX=CIRCUIT; without HOST any.
#authz-routes: [/pay=payments, shop.example/cart=cart]

# Envoy's names of services that are not called as their circuits are: CLUSTER=CIRCUIT.
#envoy-clusters: [payments_v2=payments]

# Where Envoys read which requests to turn away, if they do not ask by gRPC; empty for nowhere.
#envoy-runtime-file:

# What the region's policy says of each such request, as OPA's plugin for Envoy has it: envoy/authz/allow; empty for nothing.
#authz-decision:

# The bundle's data.system.authz.allow judges each request to OPA's REST API, as with OPA's --authorization=basic; a bearer token is input.identity. Without a bundle none is answered.
#authorization: false

# The file with tokens for applications on other machines, ROLE TOKEN in each line: a viewer looks, a caller asks and reports; empty for none.
#http-tokens:

# Names by which others ask there, besides this machine's and its certificate's.
#http-hosts: [node-1.example]

# The same as HTTP over a Unix socket at this path, for all users.
#socket:

# Where libregent finds circuits; empty for nowhere.
#shm-dir: /run/regent-agent/circuits

# Users, besides its own, whose applications report there.
#circuit-users: []

# NAME=VALUE; actuators choose agents by them; zone=NAME: its zone.
#labels: [zone=a, role=scaler]

# Program and arguments that set a target's size.
#scale-command: [/usr/local/bin/scale]

# Where REGION/NAMESPACE/KIND/NAME.json says what is wanted of each target.
#scale-directory:

# Program and arguments that print {"replicas":N}, or {"replicas":N,"ready":M}.
#observe-command: [/usr/local/bin/count-replicas]

# Set and observe targets by the /scale of a Kubernetes cluster, with no program: REGION/NAMESPACE/deployment/NAME, or statefulset, or replicaset.
#kubernetes: false

# Its API server; empty in a pod.
#kubernetes-url:

# Read for each request, so that it may be exchanged; empty for none.
#kubernetes-token-file: /var/run/secrets/kubernetes.io/serviceaccount/token

# Who signs that server's certificate; empty for the system's authorities.
#kubernetes-ca-file: /var/run/secrets/kubernetes.io/serviceaccount/ca.crt

# How often a target is observed.
#observe-interval: 5s

# When a program that hangs is killed.
#hook-timeout: 30s

# Without ticks, or the leader's, for this long: next controller.
#controller-timeout: 3s

# Circuits without any controller: hold, closed, or local.
#on-disconnect: hold

# For the policy to judge a request; then the circuit's answer stands.
#policy-timeout: 1ms

# Held open so long after its time, without any controller.
#disconnect-grace-period: 10s

# Signals besides HTTP: statsd, scrape, remote_write, otlp, cgroup, process, machine.
#sources:
#  statsd:                       # counters, gauges, timers; tags too
#    address: 127.0.0.1:8125     # UDP
#    socket: /run/regent-agent/statsd  # Unix datagrams
#    rules:
#    - {match: shop.*.ok, target: $1, signal: requests}
#    - {match: shop.*.failed, target: $1, signal: failures}
#    - {match: mail.waiting, target: mailer, signal: gauge,
#       name: queue_depth}     # the target's `gauges` says: sum, max
#    - {match: shop.latency, tags: {to: payments*}, circuit: payments,
#       signal: calls, slow_ms: 500}
#  scrape:                       # Prometheus text or OpenMetrics
#  - url: http://127.0.0.1:9100/metrics
#    interval_s: 5
#    rules:
#    - {match: http_requests_total, target: web, signal: requests}
#    - {match: http_requests_total, tags: {code: 5*}, target: web,
#       signal: errors}
#    - {match: http_request_duration_seconds, target: web,
#       signal: latency}
#    - {match: process_cpu_seconds_total, target: web, signal: cpu,
#       scale: 0.5}            # it may use two CPUs
#  remote_write:                 # of Prometheus, to /api/v1/write
#    rules:
#    - {match: http_requests_total, target: '${job}', signal: requests}
#  otlp:                         # of OpenTelemetry, by HTTP or gRPC
#    rules:
#    - {match: http.server.request.duration, signal: calls,
#       target: '${service.name}', slow_ms: 500}
#  cgroup:
#  - {path: /sys/fs/cgroup/system.slice/web.service, target: web}
#  process:
#  - {pid_file: /run/web.pid, target: web, cpus: 2}
#  machine:
#  - {target: web, cpu: usage}   # the load average over the CPUs

# Where decisions are logged, as OPA logs them: http://HOST:PORT or https, a collector that is sent arrays of events; a file, which gets a line each; - for standard output; empty for nowhere.
#decision-log:

# The collector's path, behind that URL.
#decision-log-resource: /logs

# The file with the bearer token for it; empty for none.
#decision-log-token:

# The folder with ca.pem, whom the collector's certificate is trusted by, and cert.pem and key.pem, which it is shown; each may be missing.
#decision-log-pki:

# The most that events may take on disk until a collector has them; then the oldest are lost. (MiB)
#decision-log-size: 256

# The most that one array may have, packed. (bytes)
#decision-log-upload: 32768

# Between two arrays, unless one is full.
#decision-log-min-delay: 1s

# The same at most: how long it is, is drawn each time.
#decision-log-max-delay: 5s

# Where this program's own metrics are sent by OpenTelemetry's protocol, as http://127.0.0.1:4318/v1/metrics; empty for nowhere.
#otlp-url:

# How often.
#otlp-interval: 1m

# The file with headers for that, Name: value in each line; empty for none.
#otlp-headers:

# The folder with ca.pem, whom an https collector's certificate is trusted by, and cert.pem and key.pem, which it is shown; each may be missing.
#otlp-pki:

# The folder with this agent's certificate, see regent pki issue; empty for none: whoever is at a controller's port is believed.
#pki-dir:

# A token of regent agent token, to get the certificate with at the first start; then it is in pki, or in the folder pki of directory.
#join-token:

# Listen on other than loopback addresses, in the clear.
#insecure: false

# text or json, on standard error.
#log-format: text

# Log what only a developer wants to read.
#verbose: false
