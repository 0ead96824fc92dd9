# Envoy 1.33 or newer with the Regent circuit payments, from `regent integrate envoy`.
# Add this line to the agent's configuration:
#
#   grpc-address: "127.0.0.1:7421"
#
# This configuration fails open, so do not use it for access control.
# See `regent help envoy`.
node: {id: envoy, cluster: "payments"}
layered_runtime:
  layers: # The agent sets the concurrency limit and the backoff through this layer.
  - name: "limits/payments"
    rtds_layer:
      name: "limits/payments"
      rtds_config:
        resource_api_version: V3
        initial_fetch_timeout: 1s # Envoy starts even if the agent is down.
        api_config_source:
          api_type: GRPC
          transport_api_version: V3
          set_node_on_first_message_only: true
          grpc_services:
          - envoy_grpc:
              cluster_name: regent+agent
              retry_policy: {retry_back_off: {base_interval: 0.25s, max_interval: 2s}}
static_resources:
  listeners:
  - address: {socket_address: {address: "127.0.0.1", port_value: 10000}}
    filter_chains:
    - filters:
      - name: http
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: ingress
          access_log: # Reports the outcome of each request.
          - name: regent
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.access_loggers.grpc.v3.HttpGrpcAccessLogConfig
              common_config:
                log_name: regent
                transport_api_version: V3
                buffer_flush_interval: 0.025s
                grpc_service: {envoy_grpc: {cluster_name: regent+agent}}
              additional_response_headers_to_log: [grpc-status, retry-after]
              additional_response_trailers_to_log: [grpc-status]
          local_reply_config:
            mappers: # Matches the requests above max_concurrency.
            - filter:
                and_filter:
                  filters:
                  - response_flag_filter: {flags: [UO]}
                  - status_code_filter: {comparison: {op: EQ, value: {default_value: 503, runtime_key: regent.status}}}
              headers_to_add: [{header: {key: retry-after, value: "1"}}]
          http_filters:
          - name: regent # Checks the circuit, and sets the timeout and the retries.
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.ext_authz.v3.ExtAuthz
              transport_api_version: V3
              failure_mode_allow: true
              grpc_service: {envoy_grpc: {cluster_name: regent+agent}, timeout: 0.2s}
          - name: router
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router
              upstream_http_filters:
              - name: overload
                typed_config:
                  "@type": type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua
                  default_source_code:
                    inline_string: |
                      -- Retries an overloaded service only if the policy accepts the wait.
                      -- Envoy does not retry a response with x-envoy-ratelimited.
                      function envoy_on_request() end
                      function envoy_on_response(handle)
                        local headers = handle:headers()
                        local status, after = tonumber(headers:get(":status")), headers:get("retry-after")
                        if status ~= 429 and not (status >= 500 and after) then return end
                        local check = handle:streamInfo():dynamicMetadata():get("envoy.filters.http.ext_authz")
                        local limit, wait = check and check.retry_after_max_s, tonumber((after or "0"):match("^%d+$") or "")
                        headers:replace(limit and wait and wait <= limit and "x-regent-retry" or "x-envoy-ratelimited", "true")
                      end
              - name: codec
                typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.upstream_codec.v3.UpstreamCodec}
          route_config:
            response_headers_to_remove: [x-regent-retry]
            virtual_hosts:
            - name: all
              domains: ["*"]
              routes:
              - match: {prefix: /}
                route:
                  cluster: "payments"
                  retry_policy:
                    rate_limited_retry_back_off: {reset_headers: [{name: retry-after, format: SECONDS}]}
                typed_per_filter_config:
                  regent:
                    "@type": type.googleapis.com/envoy.extensions.filters.http.ext_authz.v3.ExtAuthzPerRoute
                    check_settings: {context_extensions: {circuit: "payments"}}
  clusters:
  - name: "payments"
    type: STATIC
    dns_lookup_family: V4_PREFERRED
    load_assignment:
      cluster_name: "payments"
      endpoints: [{lb_endpoints: [{endpoint: {address: {socket_address: {address: "127.0.0.1", port_value: 8080}}}}]}]
  - name: regent+agent
    type: STATIC
    dns_lookup_family: V4_PREFERRED
    typed_extension_protocol_options:
      envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
        "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
        explicit_http_config: {http2_protocol_options: {}}
    load_assignment:
      cluster_name: regent+agent
      endpoints: [{lb_endpoints: [{endpoint: {address: {socket_address: {address: "127.0.0.1", port_value: 7421}}}}]}]
