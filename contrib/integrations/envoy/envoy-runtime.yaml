# Envoy with a Regent circuit breaker and no per-request check. Envoy reports
# outcomes to the local agent through the access log service (ALS). The agent
# publishes the share of requests to drop through the runtime discovery service
# (RTDS). Name each cluster after its circuit, and set `grpc-address: 127.0.0.1:7421`
# in regent-agent.yaml.
node: {id: edge-1, cluster: shop}
layered_runtime:
  layers:
  - name: regent
    rtds_layer:
      name: regent
      rtds_config:
        resource_api_version: V3
        initial_fetch_timeout: 1s # Envoy starts even if the agent is down.
        api_config_source:
          api_type: GRPC
          transport_api_version: V3
          set_node_on_first_message_only: true
          grpc_services: [{envoy_grpc: {cluster_name: regent}}]
static_resources:
  listeners:
  - address: {socket_address: {address: 127.0.0.1, port_value: 10000}}
    filter_chains:
    - filters:
      - name: http
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: shop
          upgrade_configs: [{upgrade_type: websocket}]
          stream_idle_timeout: 300s # A stream ends if it carries no data for this long.
          access_log_options: {access_log_flush_interval: 1s} # Reports the streams that are running.
          access_log:
          - name: regent
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.access_loggers.grpc.v3.HttpGrpcAccessLogConfig
              common_config: {log_name: regent, transport_api_version: V3, grpc_service: {envoy_grpc: {cluster_name: regent}}}
              additional_request_headers_to_log: [content-length]
              additional_response_headers_to_log: [content-type, grpc-status]
              additional_response_trailers_to_log: [grpc-status]
          http_filters:
          - name: router
            typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}
          route_config:
            request_headers_to_add: # Unlike use_remote_address, this changes no other header.
            - header: {key: x-forwarded-for, value: "%DOWNSTREAM_DIRECT_REMOTE_ADDRESS_WITHOUT_PORT%"}
            virtual_hosts:
            - name: shop
              domains: ["*"]
              # A route's timeout would cut streams. The timeout per try ends when the response begins.
              routes: [{match: {prefix: /}, route: {cluster: payments, timeout: 0s, retry_policy: {per_try_timeout: 15s}}}]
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
