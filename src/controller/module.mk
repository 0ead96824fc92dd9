noinst_LTLIBRARIES += src/controller/libcontroller.la
src_controller_libcontroller_la_SOURCES = \
	src/controller/agents/actuation_status.c \
	src/controller/agents/cert_issuer.c \
	src/controller/agents/cert_issuer.h \
	src/controller/agents/check_in.c \
	src/controller/agents/conflicts.c \
	src/controller/agents/enrollment.c \
	src/controller/agents/enrollment.h \
	src/controller/agents/gc.c \
	src/controller/agents/gc.h \
	src/controller/agents/ingest.c \
	src/controller/agents/lease_service.c \
	src/controller/agents/lease_service.h \
	src/controller/agents/lessor.c \
	src/controller/agents/lessor.h \
	src/controller/agents/liveness.c \
	src/controller/agents/local_breakers.c \
	src/controller/agents/peer.c \
	src/controller/agents/publisher.c \
	src/controller/agents/registry.c \
	src/controller/agents/registry.h \
	src/controller/agents/registry_internal.h \
	src/controller/agents/server.c \
	src/controller/agents/server.h \
	src/controller/agents/server_internal.h \
	src/controller/bundles/documents.c \
	src/controller/bundles/dry_run.c \
	src/controller/bundles/dry_run_findings.c \
	src/controller/bundles/dry_run_findings.h \
	src/controller/bundles/dry_run.h \
	src/controller/bundles/internal.h \
	src/controller/bundles/poller.c \
	src/controller/bundles/poller.h \
	src/controller/bundles/push.c \
	src/controller/bundles/reactivate.c \
	src/controller/bundles/service.c \
	src/controller/bundles/service.h \
	src/controller/bundles/signature.c \
	src/controller/bundles/signature.h \
	src/controller/bundles/staging.c \
	src/controller/bundles/staging.h \
	src/controller/bundles/validate.c \
	src/controller/bundles/validate.h \
	src/controller/config/config.c \
	src/controller/config/config.h \
	src/controller/config/prometheus_servers.c \
	src/controller/config/prometheus_servers.h \
	src/controller/controller.c \
	src/controller/controller.h \
	src/controller/dashboard/annotations.c \
	src/controller/dashboard/assets.c \
	src/controller/dashboard/dashboard.c \
	src/controller/dashboard/dashboard.h \
	src/controller/dashboard/internal.h \
	src/controller/dashboard/inventory.c \
	src/controller/dashboard/overview.c \
	src/controller/dashboard/response_cache.c \
	src/controller/dashboard/routes.c \
	src/controller/dashboard/routes.h \
	src/controller/dashboard/sse.c \
	src/controller/dashboard/timeseries.c \
	src/controller/evaluator/checkpoint.c \
	src/controller/evaluator/checkpoint.h \
	src/controller/evaluator/cpu_budget.c \
	src/controller/evaluator/cpu_budget.h \
	src/controller/evaluator/evaluate.c \
	src/controller/evaluator/evaluator.h \
	src/controller/evaluator/internal.h \
	src/controller/evaluator/loop.c \
	src/controller/evaluator/tick_facts.c \
	src/controller/evaluator/tick_facts.h \
	src/controller/evaluator/tick_metrics.c \
	src/controller/evaluator/tick_metrics.h \
	src/controller/evaluator/propose.c \
	src/controller/evaluator/rollup_recorder.c \
	src/controller/evaluator/scheduler.c \
	src/controller/evaluator/scheduler.h \
	src/controller/evaluator/status_cache.c \
	src/controller/evaluator/status_cache.h \
	src/controller/handlers/agents.c \
	src/controller/handlers/audit.c \
	src/controller/handlers/backup.c \
	src/controller/handlers/bundles.c \
	src/controller/handlers/circuits.c \
	src/controller/handlers/helpers.c \
	src/controller/handlers/data.c \
	src/controller/handlers/explain.c \
	src/controller/handlers/handlers.c \
	src/controller/handlers/handlers.h \
	src/controller/handlers/history.c \
	src/controller/handlers/history_proxy.c \
	src/controller/handlers/internal.h \
	src/controller/handlers/membership.c \
	src/controller/handlers/regions.c \
	src/controller/handlers/resources.c \
	src/controller/handlers/revocations.c \
	src/controller/handlers/roles.c \
	src/controller/handlers/rollout.c \
	src/controller/handlers/signing_keys.c \
	src/controller/handlers/status.c \
	src/controller/handlers/targets.c \
	src/controller/handlers/watch.c \
	src/controller/health/agents.c \
	src/controller/health/health.c \
	src/controller/health/health.h \
	src/controller/health/internal.h \
	src/controller/health/members.c \
	src/controller/health/objects.c \
	src/controller/health/regions.c \
	src/controller/replica/admission.c \
	src/controller/replica/admission.h \
	src/controller/replica/audit_export.c \
	src/controller/replica/audit_export.h \
	src/controller/replica/blob_upload.c \
	src/controller/replica/blob_upload.h \
	src/controller/replica/eval_inputs.c \
	src/controller/replica/eval_inputs.h \
	src/controller/replica/history_writer.c \
	src/controller/replica/history_writer.h \
	src/controller/replica/peer_health.c \
	src/controller/replica/peer_health.h \
	src/controller/replica/replica.c \
	src/controller/replica/replica.h \
	src/controller/rollout/driver.c \
	src/controller/rollout/driver.h \
	src/controller/rollout/backtest.c \
	src/controller/rollout/backtest.h \
	src/controller/rpc/admin_server.c \
	src/controller/rpc/admin_server.h \
	src/controller/rpc/dispatch.c \
	src/controller/rpc/forwarding.c \
	src/controller/rpc/forwarding.h \
	src/controller/rpc/http_bridge.c \
	src/controller/rpc/http_bridge.h \
	src/controller/rpc/internal.h \
	src/controller/rpc/linearizable_read.c \
	src/controller/rpc/rate_limit.c \
	src/controller/rpc/rbac.c \
	src/controller/rpc/rbac.h \
	src/controller/rpc/rpc.h \
	src/controller/rpc/typo_check.c \
	src/controller/rpc/typo_check.h \
	src/controller/runtime/credentials.c \
	src/controller/runtime/credentials.h \
	src/controller/runtime/oidc.c \
	src/controller/runtime/oidc.h \
	src/controller/runtime/oidc_token.c \
	src/controller/runtime/oidc_token.h \
	src/controller/runtime/region_limits.h \
	src/controller/runtime/runtime.c \
	src/controller/runtime/runtime.h \
	src/controller/server/external_metrics.c \
	src/controller/server/external_metrics.h \
	src/controller/server/grpc.c \
	src/controller/server/http.c \
	src/controller/server/internal.h \
	src/controller/server/keda.c \
	src/controller/server/keda.h \
	src/controller/server/opa_api.c \
	src/controller/server/opa_api.h \
	src/controller/server/opa_api_write.c \
	src/controller/server/opa_api_write.h \
	src/controller/server/server.c \
	src/controller/server/server.h \
	src/controller/windows/backfill.c \
	src/controller/windows/forecasters.c \
	src/controller/windows/forecasters.h \
	src/controller/windows/observed_replicas.c \
	src/controller/windows/observed_replicas.h \
	src/controller/windows/block_store.c \
	src/controller/windows/block_store.h \
	src/controller/windows/promql_queries.c \
	src/controller/windows/promql_queries.h \
	src/controller/windows/windows.c \
	src/controller/windows/windows.h

# The dashboard UI is embedded in assets.c as one compressed document.
dashboard_ui_files = \
	src/controller/dashboard/ui/actions.js \
	src/controller/dashboard/ui/api_client.js \
	src/controller/dashboard/ui/app.js \
	src/controller/dashboard/ui/charts.js \
	src/controller/dashboard/ui/cluster.js \
	src/controller/dashboard/ui/detail.js \
	src/controller/dashboard/ui/embed.sh \
	src/controller/dashboard/ui/index.html \
	src/controller/dashboard/ui/overview.js \
	src/controller/dashboard/ui/policies.js \
	src/controller/dashboard/ui/rollout.js \
	src/controller/dashboard/ui/sign_in.js \
	src/controller/dashboard/ui/style.css \
	src/controller/dashboard/ui/templates.js
EXTRA_DIST += $(dashboard_ui_files)
CLEANFILES += src/controller/dashboard/ui.inc
$(src_controller_libcontroller_la_OBJECTS): | src/controller/dashboard/ui.inc
src/controller/dashboard/ui.inc: $(dashboard_ui_files)
	$(AM_V_GEN)$(MKDIR_P) $(@D) && $(srcdir)/src/controller/dashboard/ui/embed.sh \
		$(srcdir)/src/controller/dashboard/ui >$@.new && mv $@.new $@

sbin_PROGRAMS += regentd
regentd_SOURCES = src/controller/main.c
regentd_LDADD = $(CONTROLLER_LIBS)

man8_MANS = regentd.8
CLEANFILES += regentd.8
regentd.8: regentd$(EXEEXT)
	$(AM_V_GEN)$(EMULATOR) ./regentd$(EXEEXT) --man > $@
