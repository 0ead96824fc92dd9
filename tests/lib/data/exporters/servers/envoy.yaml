admin:
  address: {socket_address: {address: 127.0.0.1, port_value: $admin}}
stats_flush_interval: 0.5s
static_resources:
  listeners:
    - address: {socket_address: {address: 127.0.0.1, port_value: $port}}
      filter_chains:
        - filters:
            - name: http
              typed_config:
                "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
                stat_prefix: http-10080
                upgrade_configs: [{upgrade_type: websocket}]
                http_filters:
                  - name: router
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router
                route_config:
                  virtual_hosts:
                    - name: checkout
                      domains: [checkout.example.com]
                      routes: [{match: {prefix: /}, route: {cluster: $checkout, timeout: 0.3s}}]
                    - name: search
                      domains: [search.example.com]
                      routes: [{match: {prefix: /}, route: {cluster: $search}}]
  clusters:
    - name: $checkout
      load_assignment: &backend
        cluster_name: backend
        endpoints:
          - lb_endpoints:
              - endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: $backend}}}
    - name: $search
      load_assignment: *backend
