# Envoy in front of a service that has a circuit in Regent: the agent beside it is asked
# before each request, and told how it ended, with grpc-address: 127.0.0.1:7421 in
# regent-agent.yaml. Neither the service nor its callers know of it.
static_resources:
  listeners:
  - address: {socket_address: {address: 127.0.0.1, port_value: 10000}}
    filter_chains:
    - filters:
      - name: http
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: shop
          access_log: # tells it how each request ended
          - name: regent
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.access_loggers.grpc.v3.HttpGrpcAccessLogConfig
              common_config: {log_name: regent, transport_api_version: V3, grpc_service: {envoy_grpc: {cluster_name: regent}}}
              additional_response_headers_to_log: [grpc-status]
              additional_response_trailers_to_log: [grpc-status]
          http_filters:
          - name: regent
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.ext_authz.v3.ExtAuthz
              transport_api_version: V3
              failure_mode_allow: true # without an agent all requests pass
              grpc_service: {envoy_grpc: {cluster_name: regent}, timeout: 0.2s}
          - name: router
            typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}
          route_config:
            virtual_hosts:
            - name: shop
              domains: ["*"]
              routes:
              - match: {prefix: /pay}
                route: {cluster: payments}
                typed_per_filter_config:
                  regent:
                    "@type": type.googleapis.com/envoy.extensions.filters.http.ext_authz.v3.ExtAuthzPerRoute
                    check_settings: {context_extensions: {circuit: payments}}
              # Where it does not say which circuit, the agent's authz-routes do.
              - match: {prefix: /}
                route: {cluster: payments}
  clusters:
  - name: payments
    load_assignment:
      cluster_name: payments
      endpoints: [{lb_endpoints: [{endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: 8080}}}}]}]
  - name: regent
    typed_extension_protocol_options:
      envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
        "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
        explicit_http_config: {http2_protocol_options: {}}
    load_assignment:
      cluster_name: regent
      endpoints: [{lb_endpoints: [{endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: 7421}}}}]}]
