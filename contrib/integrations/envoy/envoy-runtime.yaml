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
          access_log:
          - name: regent
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.access_loggers.grpc.v3.HttpGrpcAccessLogConfig
              common_config: {log_name: regent, transport_api_version: V3, grpc_service: {envoy_grpc: {cluster_name: regent}}}
              additional_response_headers_to_log: [grpc-status]
              additional_response_trailers_to_log: [grpc-status]
          http_filters:
          - name: router
            typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}
          route_config:
            virtual_hosts:
            - name: shop
              domains: ["*"]
              routes: [{match: {prefix: /}, route: {cluster: payments}}]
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
