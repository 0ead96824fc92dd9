noinst_LTLIBRARIES += src/agent/libagent.la
src_agent_libagent_la_SOURCES = \
	src/agent/actuator/actuator.c \
	src/agent/actuator/actuator.h \
	src/agent/actuator/backend.c \
	src/agent/actuator/backend.h \
	src/agent/actuator/choice.c \
	src/agent/actuator/choice.h \
	src/agent/actuator/drift.c \
	src/agent/actuator/drift.h \
	src/agent/actuator/exec_hook.c \
	src/agent/actuator/exec_hook.h \
	src/agent/actuator/hook_backend.c \
	src/agent/actuator/internal.h \
	src/agent/actuator/journal.c \
	src/agent/actuator/kubernetes_backend.c \
	src/agent/actuator/lease.c \
	src/agent/actuator/observer.c \
	src/agent/actuator/plugin_backend.c \
	src/agent/actuator/pool_backend.c \
	src/agent/actuator/reconciler.c \
	src/agent/actuator/run_queue.c \
	src/agent/actuator/scale_input.c \
	src/agent/actuator/takeover.c \
	src/agent/actuator/target.c \
	src/agent/agent.c \
	src/agent/agent.h \
	src/agent/preflight.c \
	src/agent/preflight.h \
	src/agent/api/api.c \
	src/agent/api/api.h \
	src/agent/api/internal.h \
	src/agent/api/opa_api.c \
	src/agent/api/request_policy.c \
	src/agent/api/response.c \
	src/agent/api/response.h \
	src/agent/breaker/admission.c \
	src/agent/breaker/breakers.c \
	src/agent/breaker/breakers.h \
	src/agent/breaker/concurrency.c \
	src/agent/breaker/inflight.c \
	src/agent/breaker/internal.h \
	src/agent/breaker/local_breaker.c \
	src/agent/breaker/local_policy.c \
	src/agent/breaker/local_trip.c \
	src/agent/breaker/mode.c \
	src/agent/breaker/rejected_demand.c \
	src/agent/breaker/unanswered.c \
	src/agent/config/config.c \
	src/agent/config/config.h \
	src/agent/config/ingress_proxies.c \
	src/agent/config/ingress_proxies.h \
	src/agent/config/plugins.c \
	src/agent/config/plugins.h \
	src/agent/config/pools.c \
	src/agent/config/pools.h \
	src/agent/envoy/access_log.c \
	src/agent/envoy/access_log.h \
	src/agent/envoy/client_pace.c \
	src/agent/envoy/client_pace.h \
	src/agent/envoy/envoy.c \
	src/agent/envoy/envoy.h \
	src/agent/envoy/ext_authz.c \
	src/agent/envoy/ext_authz.h \
	src/agent/envoy/ext_authz_policy.c \
	src/agent/envoy/http_proxies.c \
	src/agent/envoy/http_proxies.h \
	src/agent/envoy/log_line_form.c \
	src/agent/envoy/log_line_form.h \
	src/agent/envoy/internal.h \
	src/agent/envoy/proxy_settings.c \
	src/agent/envoy/replica_attempts.c \
	src/agent/envoy/replica_attempts.h \
	src/agent/envoy/retry_budget.c \
	src/agent/envoy/retry_budget.h \
	src/agent/envoy/rtds.c \
	src/agent/envoy/rtds.h \
	src/agent/envoy/streams.c \
	src/agent/envoy/streams.h \
	src/agent/ingest/collectors.c \
	src/agent/ingest/ingest.c \
	src/agent/ingest/ingest.h \
	src/agent/ingest/internal.h \
	src/agent/ingest/pod_meters.c \
	src/agent/ingest/pod_meters.h \
	src/agent/ingest/push_api.c \
	src/agent/ingest/push_api.h \
	src/agent/ingest/source_sums.c \
	src/agent/ingest/source_sums.h \
	src/agent/kubernetes/autoscalers.c \
	src/agent/kubernetes/autoscalers.h \
	src/agent/kubernetes/create_failures.c \
	src/agent/kubernetes/create_failures.h \
	src/agent/kubernetes/deletion_cost.c \
	src/agent/kubernetes/deletion_cost.h \
	src/agent/kubernetes/internal.h \
	src/agent/kubernetes/invalidation.c \
	src/agent/kubernetes/invalidation.h \
	src/agent/kubernetes/kubernetes.c \
	src/agent/kubernetes/kubernetes.h \
	src/agent/kubernetes/objects.c \
	src/agent/kubernetes/objects.h \
	src/agent/kubernetes/pods.c \
	src/agent/kubernetes/pods.h \
	src/agent/kubernetes/removal_plan.c \
	src/agent/kubernetes/removal_plan.h \
	src/agent/kubernetes/resource_watch.c \
	src/agent/kubernetes/resource_watch.h \
	src/agent/kubernetes/scale.c \
	src/agent/kubernetes/scale.h \
	src/agent/kubernetes/shared_pods.c \
	src/agent/kubernetes/shared_pods.h \
	src/agent/kubernetes/stopping_pods.c \
	src/agent/kubernetes/stopping_pods.h \
	src/agent/kubernetes/workload_state.c \
	src/agent/kubernetes/workload_state.h \
	src/agent/kubernetes/workloads.c \
	src/agent/kubernetes/workloads.h \
	src/agent/operator/authority.c \
	src/agent/operator/authority.h \
	src/agent/operator/bundle_progress.c \
	src/agent/operator/bundle_progress.h \
	src/agent/operator/cause.c \
	src/agent/operator/cause.h \
	src/agent/operator/claims.c \
	src/agent/operator/claims.h \
	src/agent/operator/health.c \
	src/agent/operator/health.h \
	src/agent/operator/internal.h \
	src/agent/operator/namespace_bundle.c \
	src/agent/operator/namespace_bundle.h \
	src/agent/operator/operator.c \
	src/agent/operator/operator.h \
	src/agent/operator/policy_bundle.c \
	src/agent/operator/policy_bundle.h \
	src/agent/operator/resources.c \
	src/agent/operator/resources.h \
	src/agent/operator/retry.c \
	src/agent/operator/retry.h \
	src/agent/operator/status.c \
	src/agent/operator/status.h \
	src/agent/operator/status_change.c \
	src/agent/operator/status_change.h \
	src/agent/operator/status_writer.c \
	src/agent/operator/status_writer.h \
	src/agent/operator/stored_json.c \
	src/agent/operator/stored_json.h \
	src/agent/operator/sync_result.c \
	src/agent/operator/sync_result.h \
	src/agent/plugin/batcher.c \
	src/agent/plugin/batcher.h \
	src/agent/plugin/plugin.c \
	src/agent/plugin/plugin.h \
	src/agent/plugin/process.c \
	src/agent/plugin/process.h \
	src/agent/polled_metrics/backend_playout.c \
	src/agent/polled_metrics/backend_playout.h \
	src/agent/polled_metrics/backend_totals.c \
	src/agent/polled_metrics/backend_totals.h \
	src/agent/polled_metrics/cpu_load.c \
	src/agent/polled_metrics/ingress_scraper.c \
	src/agent/polled_metrics/ingress_scraper.h \
	src/agent/polled_metrics/ingress_target.c \
	src/agent/polled_metrics/ingress_target.h \
	src/agent/polled_metrics/internal.h \
	src/agent/polled_metrics/metrics_api.c \
	src/agent/polled_metrics/plugin_counters.c \
	src/agent/polled_metrics/plugin_source.c \
	src/agent/polled_metrics/poll_queue.c \
	src/agent/polled_metrics/polled_metrics.c \
	src/agent/polled_metrics/polled_metrics.h \
	src/agent/polled_metrics/polled_target.c \
	src/agent/polled_metrics/pod_sample.c \
	src/agent/polled_metrics/pod_sample.h \
	src/agent/polled_metrics/pod_scraper.c \
	src/agent/polled_metrics/series_totals.c \
	src/agent/polled_metrics/series_totals.h \
	src/agent/runtime/file_writer.c \
	src/agent/runtime/file_writer.h \
	src/agent/runtime/runtime.c \
	src/agent/runtime/runtime.h \
	src/agent/server/grpc.c \
	src/agent/server/http.c \
	src/agent/server/internal.h \
	src/agent/server/listeners.c \
	src/agent/server/listeners.h \
	src/agent/server/watch.c \
	src/agent/server/watch.h \
	src/agent/state/agent_state.c \
	src/agent/state/agent_state.h \
	src/agent/state/bundle_cache.c \
	src/agent/state/bundle_cache.h \
	src/agent/state/compiled_bundle.c \
	src/agent/state/compiled_bundle.h \
	src/agent/state/connectivity.c \
	src/agent/state/connectivity.h \
	src/agent/state/digest_log.h \
	src/agent/state/input_status.c \
	src/agent/state/input_status.h \
	src/agent/state/last_good.c \
	src/agent/state/last_good.h \
	src/agent/state/layer_input.c \
	src/agent/state/layer_input.h \
	src/agent/state/policy_files.c \
	src/agent/state/policy_files.h \
	src/agent/state/row_check.c \
	src/agent/state/row_check.h \
	src/agent/state/row_view.c \
	src/agent/state/row_view.h \
	src/agent/state/state_cache.c \
	src/agent/state/state_cache.h \
	src/agent/state/state_cache_internal.h \
	src/agent/state/state_file.c \
	src/agent/state/state_file.h \
	src/agent/state/state_store.c \
	src/agent/state/unknown_parts.c \
	src/agent/state/unknown_parts.h \
	src/agent/sync/check_in.c \
	src/agent/sync/clock_offset.h \
	src/agent/sync/commands.c \
	src/agent/sync/divergence.c \
	src/agent/sync/enrollment.c \
	src/agent/sync/feed_choice.c \
	src/agent/sync/internal.h \
	src/agent/sync/reporter.c \
	src/agent/sync/requests.c \
	src/agent/sync/subscription.c \
	src/agent/sync/subscription.h \
	src/agent/sync/sync.c \
	src/agent/sync/sync.h \
	src/agent/sync/waker.c

sbin_PROGRAMS += regent-agent
regent_agent_SOURCES = src/agent/main.c
regent_agent_LDADD = $(AGENT_LIBS)

# An agent that is not installed finds the pool hook beside itself.
EXTRA_regent_agent_DEPENDENCIES = pool-hook
CLEANFILES += pool-hook
pool-hook: contrib/integrations/hooks/pool
	$(AM_V_GEN)cp -f $(srcdir)/contrib/integrations/hooks/pool $@

man8_MANS += regent-agent.8
CLEANFILES += regent-agent.8
regent-agent.8: regent-agent$(EXEEXT)
	$(AM_V_GEN)$(EMULATOR) ./regent-agent$(EXEEXT) --man > $@

# The OpenAPI document is installed and served with the schemas of other files inlined.
nodist_agent_schema_DATA = openapi.json
EXTRA_DIST += src/agent/server/openapi.json
generated_inputs += openapi.json
$(src_agent_libagent_la_OBJECTS): | openapi.json
openapi.json: src/agent/server/openapi.json $(dist_agent_schema_DATA)
	$(AM_V_GEN)$(AWK) -F '"' '$$6 !~ /^\.\.\// { print; next } \
	    { print $$1 "\"" $$2 "\":"; file = "$(srcdir)/src/agent/server/" $$6; \
	      while ((getline line <file) > 0) if (line !~ /"[$$]schema"/) print $$1 line; \
	      print $$1 "," }' $(srcdir)/src/agent/server/openapi.json >$@.new && mv $@.new $@

EXTRA_DIST += src/agent/README.md
