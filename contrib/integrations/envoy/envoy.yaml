# Envoy 1.33 or newer with the Regent circuit payments, from `regent integrate envoy`.
# Add this to the agent's configuration:
#
#   grpc-address: "127.0.0.1:7421"
#
# This configuration fails open, so do not use it for access control.
# See `regent help envoy`.
node: {id: envoy, cluster: "payments"}
layered_runtime:
  layers:
  - name: "limits/payments" # The agent sets the concurrency limit and the backoff through this layer.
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
          upgrade_configs: [{upgrade_type: websocket}]
          stream_idle_timeout: 300s # A stream ends if it carries no data for this long.
          access_log_options: {access_log_flush_interval: 1s} # Reports the streams that are running.
          access_log: # Reports the outcome of each request.
          - name: regent
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.access_loggers.grpc.v3.HttpGrpcAccessLogConfig
              common_config:
                log_name: regent
                transport_api_version: V3
                buffer_flush_interval: 0.025s
                grpc_service: {envoy_grpc: {cluster_name: regent+agent}}
              additional_request_headers_to_log: [content-length]
              additional_response_headers_to_log: [content-type, grpc-status, retry-after]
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
              - name: attempts
                typed_config:
                  "@type": type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua
                  default_source_code:
                    inline_string: |
                      -- Runs for each attempt. Envoy does not retry a response with x-envoy-ratelimited.
                      local function metadata(handle, name)
                        return handle:streamInfo():dynamicMetadata():get(name) or {}
                      end
                      local function check(handle) return metadata(handle, "envoy.filters.http.ext_authz") end

                      -- No retry starts after 90% of the call's timeout. The rest allows for inexact timers.
                      function envoy_on_request(handle)
                        local timeout, now = check(handle).retry_within_ms, tonumber(handle:timestampString())
                        if not timeout then return end
                        local deadline = metadata(handle, "regent").deadline or now + 0.9 * timeout
                        if now >= deadline then
                          -- The caller gets the status of the previous attempt, because a 500 must not become a timeout.
                          local status = metadata(handle, "regent").status or 504
                          handle:respond({[":status"] = tostring(status)}, "no time is left for a retry")
                        end
                        handle:streamInfo():dynamicMetadata():set("regent", "status", 504)
                        handle:streamInfo():dynamicMetadata():set("regent", "deadline", deadline)
                        handle:streamInfo():dynamicMetadata():set("regent", "sent", now)
                      end

                      -- Returns true if another attempt like this one would end in time, after `wait` seconds.
                      local function has_time(handle, wait)
                        local call, now = metadata(handle, "regent"), tonumber(handle:timestampString())
                        return not call.deadline or now + 1000 * wait + (now - call.sent) < call.deadline
                      end

                      function envoy_on_response(handle)
                        local headers = handle:headers()
                        local status, after = tonumber(headers:get(":status")), headers:get("retry-after")
                        if status >= 400 then handle:streamInfo():dynamicMetadata():set("regent", "status", status) end
                        if status == 429 or (status >= 500 and after) then
                          -- An overloaded service is retried only if the policy accepts the wait.
                          local limit, wait = check(handle).retry_after_max_s, tonumber((after or "0"):match("^%d+$") or "")
                          local retry = limit and wait and wait <= limit and has_time(handle, wait)
                          headers:replace(retry and "x-regent-retry" or "x-envoy-ratelimited", "true")
                        elseif status >= 500 or (headers:get("grpc-status") or "0") ~= "0" then
                          if not has_time(handle, 0) then headers:replace("x-envoy-ratelimited", "true") end
                        end
                        -- The timeout ends when the headers are passed on, so wait for a short body first.
                        local length = tonumber(headers:get("content-length") or "0")
                        if status >= 200 and length > 0 and length <= 256 * 1024 then handle:body() end
                      end
              - name: codec
                typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.upstream_codec.v3.UpstreamCodec}
          route_config:
            response_headers_to_remove: [x-regent-retry]
            request_headers_to_add: # Unlike use_remote_address, this changes no other header.
            - header: {key: x-forwarded-for, value: "%DOWNSTREAM_DIRECT_REMOTE_ADDRESS_WITHOUT_PORT%"}
            virtual_hosts:
            - name: all
              domains: ["*"]
              routes:
              - match: {prefix: /}
                route:
                  cluster: "payments"
                  timeout: 0s # It would cut streams. The timeout per try ends when the response begins.
                  retry_policy:
                    per_try_timeout: 15s
                    rate_limited_retry_back_off: {reset_headers: [{name: retry-after, format: SECONDS}]}
                typed_per_filter_config:
                  regent:
                    "@type": type.googleapis.com/envoy.extensions.filters.http.ext_authz.v3.ExtAuthzPerRoute
                    check_settings: {context_extensions: {circuit: "payments"}}
  clusters:
  - name: "payments"
    type: STATIC
    dns_lookup_family: V4_PREFERRED
    lb_policy: ROUND_ROBIN # A replica that fails at once would always be the least busy one.
    # Each stream holds a connection, and Envoy's default is 1,024.
    circuit_breakers: {thresholds: [{max_connections: 65536, max_requests: 65536}]}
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
