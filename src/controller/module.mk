noinst_LTLIBRARIES += src/controller/libcontroller.la
src_controller_libcontroller_la_SOURCES = \
	src/controller/agents/actuation_status.c \
	src/controller/agents/cert_issuer.c \
	src/controller/agents/enrollment.c \
	src/controller/agents/gc.c \
	src/controller/agents/ingest.c \
	src/controller/agents/lease_service.c \
	src/controller/agents/lessor.c \
	src/controller/agents/lessor.h \
	src/controller/agents/liveness.c \
	src/controller/agents/local_breakers.c \
	src/controller/agents/publisher.c \
	src/controller/agents/server.c \
	src/controller/agents/server.h \
	src/controller/agents/session.c \
	src/controller/bundles/documents.c \
	src/controller/bundles/dry_run.c \
	src/controller/bundles/dry_run.h \
	src/controller/bundles/poller.c \
	src/controller/bundles/push.c \
	src/controller/bundles/validate.c \
	src/controller/bundles/validate.h \
	src/controller/config/config.c \
	src/controller/config/config.h \
	src/controller/controller.c \
	src/controller/controller.h \
	src/controller/credentials.c \
	src/controller/dashboard/annotations.c \
	src/controller/dashboard/assets.c \
	src/controller/dashboard/inventory.c \
	src/controller/dashboard/overview.c \
	src/controller/dashboard/overview.h \
	src/controller/dashboard/routes.c \
	src/controller/dashboard/routes.h \
	src/controller/dashboard/sse.c \
	src/controller/evaluator/checkpoint.c \
	src/controller/evaluator/checkpoint.h \
	src/controller/evaluator/cpu_budget.c \
	src/controller/evaluator/cpu_budget.h \
	src/controller/evaluator/evaluate.c \
	src/controller/evaluator/loop.c \
	src/controller/evaluator/loop.h \
	src/controller/evaluator/metrics.c \
	src/controller/evaluator/metrics.h \
	src/controller/evaluator/propose.c \
	src/controller/evaluator/scheduler.c \
	src/controller/evaluator/scheduler.h \
	src/controller/evaluator/status_cache.c \
	src/controller/evaluator/status_cache.h \
	src/controller/handlers/backup.c \
	src/controller/handlers/commands.c \
	src/controller/handlers/explain.c \
	src/controller/handlers/history.c \
	src/controller/handlers/history_proxy.c \
	src/controller/handlers/membership.c \
	src/controller/handlers/rollout.c \
	src/controller/handlers/watch.c \
	src/controller/internal.h \
	src/controller/replica/blob_upload.c \
	src/controller/replica/history_writer.c \
	src/controller/replica/history_writer.h \
	src/controller/replica/peer_health.c \
	src/controller/replica/replica.c \
	src/controller/replica/snapshot.c \
	src/controller/rollout/analysis.c \
	src/controller/rollout/analysis.h \
	src/controller/rollout/backtest.c \
	src/controller/rollout/divergence.c \
	src/controller/rollout/divergence.h \
	src/controller/rpc/admin_server.c \
	src/controller/rpc/dispatch.c \
	src/controller/rpc/forwarding.c \
	src/controller/rpc/forwarding.h \
	src/controller/rpc/http_bridge.c \
	src/controller/rpc/http_bridge.h \
	src/controller/rpc/linearizable_read.c \
	src/controller/rpc/rbac.c \
	src/controller/rpc/typo_check.c \
	src/controller/server/external_metrics.c \
	src/controller/server/external_metrics.h \
	src/controller/server/grpc.c \
	src/controller/server/http.c \
	src/controller/server/keda.c \
	src/controller/server/keda.h \
	src/controller/server/opa_api.c \
	src/controller/server/opa_api.h \
	src/controller/server/opa_api_write.c \
	src/controller/server/opa_api_write.h \
	src/controller/windows/backfill.c \
	src/controller/windows/observed_replicas.c \
	src/controller/windows/persist.c \
	src/controller/windows/persist.h \
	src/controller/windows/prometheus.c

# The page is one document, packed, in page.c.
page_parts = src/controller/dashboard/ui/join src/controller/dashboard/ui/index.html \
	src/controller/dashboard/ui/page.css src/controller/dashboard/ui/page.js \
	src/controller/dashboard/ui/rollout.js
EXTRA_DIST += $(page_parts)
CLEANFILES += src/controller/dashboard/ui.inc
$(src_controller_libcontroller_la_OBJECTS): | src/controller/dashboard/ui.inc
src/controller/dashboard/ui.inc: $(page_parts)
	$(AM_V_GEN)$(MKDIR_P) $(@D) && $(srcdir)/src/controller/dashboard/ui/join \
		$(srcdir)/src/controller/dashboard/ui >$@.new && mv $@.new $@

sbin_PROGRAMS += regentd
regentd_SOURCES = src/controller/main.c
regentd_LDADD = $(CONTROLLER_LIBS)

man8_MANS = regentd.8
CLEANFILES += regentd.8
regentd.8: regentd$(EXEEXT)
	$(AM_V_GEN)./regentd$(EXEEXT) --man > $@
