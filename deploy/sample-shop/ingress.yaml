# Two plain Envoy pods, which stand for a cluster's ingress in the Kubernetes guide.
apiVersion: v1
kind: Namespace
metadata: {name: shop-ingress}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: envoy, namespace: shop-ingress}
data:
  envoy.yaml: |
    admin:  # It can stop Envoy, so other pods must not reach it.
      address: {socket_address: {address: 127.0.0.1, port_value: 9000}}
    static_resources:
      listeners:
      - name: calls
        address: {socket_address: {address: 0.0.0.0, port_value: 8080}}
        filter_chains:
        - filters:
          - name: envoy.filters.network.http_connection_manager
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
              stat_prefix: calls
              http_filters:
              - name: envoy.filters.http.router
                typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}
              route_config:
                virtual_hosts:
                - name: cart
                  domains: ["*"]
                  routes: [{match: {prefix: /}, route: {cluster: shop_cart_8000}}]
      - name: statistics  # It passes two paths on to the admin interface.
        address: {socket_address: {address: 0.0.0.0, port_value: 9901}}
        filter_chains:
        - filters:
          - name: envoy.filters.network.http_connection_manager
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
              stat_prefix: statistics
              http_filters:
              - name: envoy.filters.http.router
                typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}
              route_config:
                virtual_hosts:
                - name: statistics
                  domains: ["*"]
                  routes:
                  - {match: {path: /stats/prometheus}, route: {cluster: admin}}
                  - {match: {path: /ready}, route: {cluster: admin}}
      clusters:
      - name: shop_cart_8000  # Regent finds a Service's calls by this name: NAMESPACE_SERVICE_PORT.
        cluster_type:
          name: envoy.cluster.dns
          typed_config:
            "@type": type.googleapis.com/envoy.extensions.clusters.dns.v3.DnsCluster
            dns_refresh_rate: 1s
            dns_lookup_family: V4_PREFERRED
        lb_policy: LEAST_REQUEST
        load_assignment:
          cluster_name: shop_cart_8000
          endpoints:
          - lb_endpoints:
            - endpoint: {address: {socket_address: {address: cart.shop.svc.cluster.local., port_value: 8000}}}
      - name: admin
        load_assignment:
          cluster_name: admin
          endpoints:
          - lb_endpoints:
            - endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: 9000}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: envoy, namespace: shop-ingress}
spec:
  replicas: 2
  selector: {matchLabels: {app: envoy}}
  template:
    metadata: {labels: {app: envoy}}
    spec:
      automountServiceAccountToken: false
      securityContext: {runAsUser: 65532}
      containers:
      - name: envoy
        image: envoyproxy/envoy:v1.40.2
        command: [envoy, -c, /config/envoy.yaml, --concurrency, "1", --log-level, warn]
        resources: {requests: {cpu: 50m}}
        readinessProbe: {httpGet: {path: /ready, port: 9901}, periodSeconds: 2}
        lifecycle: {preStop: {exec: {command: [sleep, "10"]}}}  # Its last calls end meanwhile.
        volumeMounts: [{name: config, mountPath: /config}]
      volumes: [{name: config, configMap: {name: envoy}}]
---
apiVersion: v1
kind: Service
metadata: {name: envoy, namespace: shop-ingress}
spec: {selector: {app: envoy}, ports: [{port: 80, targetPort: 8080}]}
