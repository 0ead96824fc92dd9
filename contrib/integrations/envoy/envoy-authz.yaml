# Envoy with access control by a Regent policy, in addition to circuit breaking. It fails
# closed: no request passes without the agent's approval. Set
# `grpc-address: 127.0.0.1:7421` and `authz-decision` in regent-agent.yaml.
static_resources:
  listeners:
  - address: {socket_address: {address: 127.0.0.1, port_value: 10000}}
    filter_chains:
    - filters:
      - name: http
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: shop
          # The policy and the service must see the same path and headers.
          normalize_path: true
          merge_slashes: true
          path_with_escaped_slashes_action: REJECT_REQUEST
          common_http_protocol_options: {headers_with_underscores_action: REJECT_REQUEST}
          upgrade_configs: [{upgrade_type: websocket}]
          stream_idle_timeout: 300s # A stream ends if it carries no data for this long.
          access_log_options: {access_log_flush_interval: 1s} # Reports the streams that are running.
          access_log: # Reports the outcome of each request.
          - name: regent
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.access_loggers.grpc.v3.HttpGrpcAccessLogConfig
              common_config: {log_name: regent, transport_api_version: V3, grpc_service: {envoy_grpc: {cluster_name: regent}}}
              additional_request_headers_to_log: [content-length]
              additional_response_headers_to_log: [content-type, grpc-status]
              additional_response_trailers_to_log: [grpc-status]
          http_filters:
          - name: regent
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.ext_authz.v3.ExtAuthz
              transport_api_version: V3
              failure_mode_allow: false
              status_on_error: {code: ServiceUnavailable}
              # Larger bodies get 413. Remove this line if the policy reads no bodies,
              # because it also prevents streaming.
              with_request_body: {max_request_bytes: 1048576, allow_partial_message: false, pack_as_bytes: true}
              grpc_service: {envoy_grpc: {cluster_name: regent}, timeout: 0.5s}
          - name: router
            typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}
          route_config:
            request_headers_to_add: # Unlike use_remote_address, this changes no other header.
            - header: {key: x-forwarded-for, value: "%DOWNSTREAM_DIRECT_REMOTE_ADDRESS_WITHOUT_PORT%"}
            virtual_hosts:
            - name: shop
              domains: ["*"]
              # A route's timeout would cut streams. The timeout per try ends when the response begins.
              routes:
              - match: {prefix: /pay}
                route: {cluster: payments, timeout: 0s, retry_policy: {per_try_timeout: 15s}}
                typed_per_filter_config:
                  regent:
                    "@type": type.googleapis.com/envoy.extensions.filters.http.ext_authz.v3.ExtAuthzPerRoute
                    check_settings: {context_extensions: {circuit: payments}}
              # If a route names no circuit, the agent's authz-routes apply.
              - match: {prefix: /}
                route: {cluster: payments, timeout: 0s, retry_policy: {per_try_timeout: 15s}}
  clusters:
  - name: payments
    # Each stream holds a connection, and Envoy's default is 1,024.
    circuit_breakers: {thresholds: [{max_connections: 65536, max_requests: 65536}]}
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
