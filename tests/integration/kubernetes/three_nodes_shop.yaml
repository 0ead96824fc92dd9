# The application of three_nodes.py: a service whose calls pass a circuit, and which reports its own
# load. It connects to its node's agent as the guide to the client libraries describes.
apiVersion: v1
kind: ConfigMap
metadata: {name: cart, namespace: shop}
data:
  cart.py: |
    import wsgiref.simple_server
    import regent

    @regent.circuit("payments")
    def pay():
        return b"paid"

    def application(_, start_response):
        start_response("200 OK", [])
        try:
            return [pay()]
        except regent.RejectedError:
            return [b"rejected"]

    reported = regent.WSGIMiddleware(application, "cart")
    wsgiref.simple_server.make_server("", 8080, reported).serve_forever()
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: cart, namespace: shop}
spec:
  replicas: 3
  selector: {matchLabels: {app: cart}}
  template:
    metadata: {labels: {app: cart}}
    spec:
      terminationGracePeriodSeconds: 2
      topologySpreadConstraints:
      - topologyKey: kubernetes.io/hostname
        maxSkew: 1
        whenUnsatisfiable: DoNotSchedule
        labelSelector: {matchLabels: {app: cart}}
      containers:
      - name: cart
        image: localhost/base:1
        command: [$PYTHON, /app/cart.py]
        resources: {requests: {cpu: 50m}}
        readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 3}
        env:
        - {name: PYTHONPATH, value: /library}
        - {name: REGENT_AGENT_URL, value: "http://regent-node-agent.regent:7422"}
        - {name: REGENT_AGENT_TOKEN_FILE, value: /etc/regent/token}
        volumeMounts:
        - {name: regent, mountPath: /etc/regent}
        - {name: app, mountPath: /app}
        - {name: library, mountPath: /library, readOnly: true}
        - {name: usr, mountPath: /usr, readOnly: true}
        - {name: python, mountPath: $PYTHON_HOME, readOnly: true}
      volumes:
      - name: regent
        projected:
          sources:
          - serviceAccountToken: {audience: regent, path: token}
      - {name: app, configMap: {name: cart}}
      - {name: library, hostPath: {path: $SOURCE/contrib/clients/python}}
      - {name: usr, hostPath: {path: /usr}}
      - {name: python, hostPath: {path: $PYTHON_HOME}}
---
apiVersion: regent.example/v1alpha1
kind: ScalingTarget
metadata: {name: cart, namespace: shop}
spec: {scaleTargetRef: {name: cart}, min: 3, max: 6, concurrency: 1, slo: {p99Latency: 2s}}
---
apiVersion: regent.example/v1alpha1
kind: Circuit
metadata: {name: payments, namespace: shop}
spec: {service: payments}
---
apiVersion: regent.example/v1alpha1
kind: PolicyBundle
metadata: {name: policies}
spec: {configMap: {namespace: regent, name: policies}}
