# The services of the Kubernetes guide: `web` has an HPA, and `cart` is behind ingress.yaml.
apiVersion: v1
kind: Namespace
metadata: {name: shop}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: programs, namespace: shop}
data:
  server.py: |
    """A server with four workers. Each call occupies one for half a second."""
    import contextlib
    import http.server
    import signal
    import sys
    import threading
    import time

    WORKERS = threading.Semaphore(4)

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            with WORKERS:
                time.sleep(0.5)
            with contextlib.suppress(ConnectionError):  # The caller may have left.
                self.send_response_only(200)
                self.send_header("Content-Length", "0")
                self.end_headers()

    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    http.server.ThreadingHTTPServer.request_queue_size = 128
    http.server.ThreadingHTTPServer(("", 8000), Handler).serve_forever()
  surge.py: |
    """Calls `cart` through the ingress, first steadily, and then three times as often."""
    import concurrent.futures
    import time
    import urllib.request

    def fails():
        try:
            urllib.request.urlopen("http://envoy.shop-ingress/", timeout=5).close()
            return False
        except OSError:
            return True

    calls = []
    with concurrent.futures.ThreadPoolExecutor(200) as pool:
        for rate, duration_s in (10, 90), (30, 30):
            print(f"{rate} calls/s for {duration_s} s", flush=True)
            start = time.monotonic()
            for number in range(1, rate * duration_s + 1):
                calls.append(pool.submit(fails))
                time.sleep(max(0, start + number / rate - time.monotonic()))
    print(f"{sum(call.result() for call in calls)} of {len(calls)} calls failed")
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: shop}
spec:
  replicas: 2
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      securityContext: {runAsUser: 65532}
      containers:
      - name: web
        image: python:3.15-slim
        command: [python3, /app/server.py]
        resources: {requests: {cpu: 50m}}
        volumeMounts: [{name: programs, mountPath: /app}]
      volumes: [{name: programs, configMap: {name: programs}}]
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: web, namespace: shop}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}
  minReplicas: 2
  maxReplicas: 10
  metrics:
  - {type: Resource, resource: {name: cpu, target: {type: Utilization, averageUtilization: 70}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: cart, namespace: shop}
spec:
  replicas: 2
  selector: {matchLabels: {app: cart}}
  template:
    metadata: {labels: {app: cart}}
    spec:
      securityContext: {runAsUser: 65532}
      containers:
      - name: cart
        image: python:3.15-slim
        command: [python3, /app/server.py]
        resources: {requests: {cpu: 20m}}
        startupProbe: {tcpSocket: {port: 8000}, periodSeconds: 1, failureThreshold: 60}
        lifecycle: {preStop: {exec: {command: [sleep, "10"]}}}  # Envoy drops the pod meanwhile.
        volumeMounts: [{name: programs, mountPath: /app}]
      volumes: [{name: programs, configMap: {name: programs}}]
---
# The Service is headless, so that Envoy finds each pod in DNS. If the cluster's DNS caches
# Services, new pods get their first calls later.
apiVersion: v1
kind: Service
metadata: {name: cart, namespace: shop}
spec: {clusterIP: None, selector: {app: cart}, ports: [{port: 8000}]}
---
# The guide runs surge.py in this pod.
apiVersion: apps/v1
kind: Deployment
metadata: {name: client, namespace: shop}
spec:
  selector: {matchLabels: {app: client}}
  template:
    metadata: {labels: {app: client}}
    spec:
      securityContext: {runAsUser: 65532}
      terminationGracePeriodSeconds: 1
      containers:
      - name: client
        image: python:3.15-slim
        command: [sleep, infinity]
        resources: {requests: {cpu: 20m}}
        volumeMounts: [{name: programs, mountPath: /app}]
      volumes: [{name: programs, configMap: {name: programs}}]
