bin_PROGRAMS += regent
regent_LDADD = $(CLI_LIBS) $(CMARK_LIBS)
regent_SOURCES = \
	src/cli/admin/agents.c \
	src/cli/admin/apply/apply.c \
	src/cli/admin/apply/apply.h \
	src/cli/admin/apply_diff.c \
	src/cli/admin/apply/edits.c \
	src/cli/admin/apply/order.c \
	src/cli/admin/apply/resources.c \
	src/cli/admin/apply/write.c \
	src/cli/admin/audit.c \
	src/cli/admin/audit_verify.c \
	src/cli/admin/backup.c \
	src/cli/admin/bundle_diff.c \
	src/cli/admin/bundle_list.c \
	src/cli/admin/bundles.c \
	src/cli/admin/capacity_notice.c \
	src/cli/admin/capacity_notice.h \
	src/cli/admin/circuits.c \
	src/cli/admin/cluster_members.c \
	src/cli/admin/cluster_status.c \
	src/cli/admin/confirm.c \
	src/cli/admin/confirm.h \
	src/cli/admin/context.c \
	src/cli/admin/data.c \
	src/cli/admin/decisions.c \
	src/cli/admin/history.c \
	src/cli/admin/manifests.c \
	src/cli/admin/manifests.h \
	src/cli/admin/multi_cluster.c \
	src/cli/admin/multi_cluster.h \
	src/cli/admin/member_lifetime.h \
	src/cli/admin/pki.c \
	src/cli/admin/regions.c \
	src/cli/admin/repository.c \
	src/cli/admin/repository.h \
	src/cli/admin/resource.c \
	src/cli/admin/resource.h \
	src/cli/admin/roles.c \
	src/cli/admin/rollout.c \
	src/cli/admin/signing_keys.c \
	src/cli/admin/status.c \
	src/cli/admin/targets.c \
	src/cli/admin/join_token.c \
	src/cli/admin/watch.c \
	src/cli/backtest/change.c \
	src/cli/backtest/change.h \
	src/cli/backtest/fail_if.c \
	src/cli/backtest/replay.c \
	src/cli/backtest/replay_exact.c \
	src/cli/backtest/replay.h \
	src/cli/backtest/report.c \
	src/cli/backtest/simulate.c \
	src/cli/backtest/simulate.h \
	src/cli/backtest/simulate_trace.c \
	src/cli/client/client.c \
	src/cli/client/client.h \
	src/cli/client/connection.c \
	src/cli/client/connection.h \
	src/cli/client/context_file.c \
	src/cli/client/context_file.h \
	src/cli/client/dial_stdio.c \
	src/cli/client/key_match.c \
	src/cli/client/key_match.h \
	src/cli/client/kubectl.c \
	src/cli/client/kubectl.h \
	src/cli/client/output.c \
	src/cli/client/scope_options.c \
	src/cli/client/scope_options.h \
	src/cli/client/token.c \
	src/cli/client/token.h \
	src/cli/command.def \
	src/cli/completion.c \
	src/cli/core/chart.c \
	src/cli/core/chart.h \
	src/cli/core/command.c \
	src/cli/core/command.h \
	src/cli/core/terminal_escape.c \
	src/cli/core/terminal_escape.h \
	src/cli/core/unknown_value.c \
	src/cli/core/unknown_value.h \
	src/cli/core/example.def \
	src/cli/core/exit.def \
	src/cli/core/input_file.c \
	src/cli/core/input_file.h \
	src/cli/core/markup.c \
	src/cli/core/markup.h \
	src/cli/core/options.c \
	src/cli/core/options.h \
	src/cli/core/version.c \
	src/cli/demo/daemons.c \
	src/cli/demo/daemons.h \
	src/cli/demo/demo.c \
	src/cli/demo/shop.c \
	src/cli/demo/shop.h \
	src/cli/demo/supervisor.c \
	src/cli/demo/supervisor.h \
	src/cli/explain/explain.c \
	src/cli/explain/explain.h \
	src/cli/explain/internal.h \
	src/cli/explain/rule_results.c \
	src/cli/explain/summary.c \
	src/cli/help.c \
	src/cli/help.h \
	src/cli/suggest.c \
	src/cli/doctor/checks.c \
	src/cli/doctor/doctor.c \
	src/cli/doctor/edges.c \
	src/cli/doctor/histogram.c \
	src/cli/doctor/internal.h \
	src/cli/doctor/nodes.c \
	src/cli/doctor/objects.c \
	src/cli/integrate/integrate.c \
	src/cli/kubernetes/cluster_reader.c \
	src/cli/kubernetes/cluster_reader.h \
	src/cli/kubernetes/crds.c \
	src/cli/kubernetes/import.c \
	src/cli/kubernetes/pki_sync.c \
	$(importer_sources) \
	src/cli/main.c \
	src/cli/manual/json_schema.c \
	src/cli/manual/markdown.c \
	src/cli/manual/markdown.h \
	src/cli/manual/reference_tables.c \
	src/cli/manual/search.c \
	src/cli/manual/topics.c \
	src/cli/manual/topics.h \
	src/cli/notify/receivers.c \
	src/cli/plan/plan.c \
	src/cli/plan/plan.h \
	src/cli/plan/plan_harm.c \
	src/cli/plan/plan_markdown.c \
	src/cli/plan/plan_print.c \
	src/cli/plan/plan_text.c \
	src/cli/rego/bench.c \
	src/cli/rego/bench_loop.c \
	src/cli/rego/bench_loop.h \
	src/cli/rego/build.c \
	src/cli/rego/bundle_source.c \
	src/cli/rego/bundle_source.h \
	src/cli/rego/capabilities.c \
	src/cli/rego/check.c \
	src/cli/rego/default_policy.c \
	src/cli/rego/eval.c \
	src/cli/rego/file_watch.c \
	src/cli/rego/file_watch.h \
	src/cli/rego/fmt.c \
	src/cli/rego/static_check.c \
	src/cli/rego/static_check.h \
	src/cli/rego/loader.c \
	src/cli/rego/loader.h \
	src/cli/rego/opa_config.c \
	src/cli/rego/opa_config.h \
	src/cli/rego/opa_settings.c \
	src/cli/rego/opa_settings.h \
	src/cli/rego/run.c \
	src/cli/rego/serve.c \
	src/cli/rego/serve.h \
	src/cli/rego/serve_bundles.c \
	src/cli/rego/serve_bundles.h \
	src/cli/rego/serve_envoy.c \
	src/cli/rego/serve_envoy.h \
	src/cli/rego/serve_status.c \
	src/cli/rego/serve_status.h \
	src/cli/rego/sign.c \
	src/cli/rego/signing_options.c \
	src/cli/rego/signing_options.h \
	src/cli/rego/test.c \
	src/cli/rego/test_report.c \
	src/cli/rego/test_run.c \
	src/cli/rego/test.h \
	src/cli/report/command.c \
	src/cli/report/render.c \
	src/cli/report/render.h \
	src/cli/rollout/evidence.c \
	src/cli/rollout/evidence.h \
	src/cli/rollout/flags.c \
	src/cli/rollout/flags.h \
	src/cli/rollout/summary.c \
	src/cli/rollout/summary.h \
	src/cli/rollout/wait.c \
	src/cli/rollout/wait.h \
	src/cli/setup/backend_names.c \
	src/cli/setup/backend_names.h \
	src/cli/setup/bootstrap.c \
	src/cli/setup/dependencies.c \
	src/cli/setup/dependencies.h \
	src/cli/setup/discovery.c \
	src/cli/setup/discovery.h \
	src/cli/setup/histogram_score.c \
	src/cli/setup/histogram_score.h \
	src/cli/setup/init.c \
	src/cli/setup/inventory.c \
	src/cli/setup/inventory.h \
	src/cli/setup/metric_listing.c \
	src/cli/setup/metric_listing.h \
	src/cli/setup/plugin_discovery.c \
	src/cli/setup/plugin_discovery.h \
	src/cli/setup/pool_metrics.def \
	src/cli/setup/prometheus_client.c \
	src/cli/setup/prometheus_client.h \
	src/cli/setup/proxy_scrapes.c \
	src/cli/setup/proxy_scrapes.h \
	src/cli/setup/queue_exporters.c \
	src/cli/setup/queue_exporters.h \
	src/cli/setup/scaffold.c \
	src/cli/setup/scaffold.h \
	src/cli/setup/series_labels.c \
	src/cli/setup/series_labels.h \
	src/cli/setup/service_names.c \
	src/cli/setup/service_names.h

# The fuzzer links these too.
importer_sources = \
	src/cli/kubernetes/advice.c \
	src/cli/kubernetes/hpa.c \
	src/cli/kubernetes/importer.c \
	src/cli/kubernetes/importer.h \
	src/cli/kubernetes/istio.c \
	src/cli/kubernetes/keda.c \
	src/cli/kubernetes/keda_broker.c \
	src/cli/kubernetes/keda_cron.c \
	src/cli/kubernetes/keda_identity.c \
	src/cli/kubernetes/keda_rabbitmq.c \
	src/cli/kubernetes/keda_served.c \
	src/cli/kubernetes/manifest.c \
	src/cli/kubernetes/manifest.h \
	src/cli/kubernetes/source_field.c \
	src/cli/kubernetes/source_field.h \
	src/cli/kubernetes/translation.c \
	src/cli/kubernetes/translation.h \
	src/cli/kubernetes/yaml_output.c \
	src/cli/kubernetes/yaml_output.h

nodist_regent_SOURCES = src/cli/texts.c

# The manual. Every topic is also listed in src/docs/README.md, the table of contents.
guide_topics = autoscaling aws budgets call-graphs circuit-breaking client-library \
	cookbook disaster-recovery docker failure-modes first-service forecasting gitops \
	high-availability install kubernetes kubernetes-metrics kubernetes-migration \
	kubernetes-workloads layers metric-sources monitoring nomad opa operations plugins \
	policies ports process-pools proxies queue-workers rbac report rollout runbooks security \
	sizing threat-model tls troubleshooting upgrades
reference_topics = api circuit-details client-protocol commands configuration \
	custom-resources hook input limits measurements metrics rollout-analysis scaling-details \
	scenarios sources target
manual_images = architecture autoscaling circuit-states cpu-surge decision hpa-comparison rollout \
	slo-steps
section_topics = $(shell sed -n 's/^<!-- topic: \(.*\) -->$$/\1/p' $(srcdir)/src/docs/*/*.md)
topic_names = tutorial haproxy concepts glossary limitations $(guide_topics) $(reference_topics) \
	$(section_topics)
manual_files = src/docs/README.md src/docs/tutorial/tutorial.md src/docs/tutorial/haproxy.md \
	src/docs/concepts.md src/docs/glossary.md src/docs/limitations.md \
	$(guide_topics:%=src/docs/guides/%.md) \
	$(reference_topics:%=src/docs/reference/%.md) \
	$(manual_images:%=src/docs/images/%.svg) \
	src/cli/manual/manual.css src/cli/manual/manual.js
cli_templates = src/cli/integrate/envoy.yaml.in src/cli/integrate/haproxy.cfg.in \
	src/cli/integrate/envoy_check.yaml.in src/cli/integrate/envoy_log.yaml.in \
	src/cli/integrate/istio.yaml.in \
	src/cli/integrate/haproxy_body.cfg.in \
	src/cli/integrate/haproxy_forwarded.cfg.in src/cli/integrate/haproxy_target.cfg.in \
	src/cli/integrate/nginx.conf.in \
	src/cli/setup/member.in src/cli/setup/member_install.in src/cli/setup/project.in \
	src/cli/setup/resources.in
EXTRA_DIST += $(manual_files) $(cli_templates) src/cli/kubernetes/crd_parts.yaml

# The manual shows the agent's schemas even in a build without the agent.
agent_schemadir = $(pkgdatadir)/schema
dist_agent_schema_DATA = \
	src/agent/ingest/schema/outcomes.json \
	src/agent/ingest/schema/signals.json

# Writes a table with an #embed for each file, because no macro can expand to a directive.
src/cli/texts.c: $(manual_files) $(cli_templates) $(dist_policy_schema_DATA) \
		$(dist_agent_schema_DATA) src/cli/kubernetes/crd_parts.yaml src/cli/module.mk
	$(AM_V_GEN)$(MKDIR_P) src/cli && { \
	    printf '#include "%s"\n' base/embed.h cli/manual/topics.h; \
	    echo 'const struct topic_file topic_files[] = {'; \
	    for file in $(filter-out %.mk,$^); do \
		echo "{ \"$${file##*/}\", (const char *)(const unsigned char[]){"; \
		echo "#embed <$$file> suffix(,)"; \
		echo '0 } },'; \
	    done; \
	    echo '{ NULL, NULL } };'; } >$@.new && mv $@.new $@

man1_MANS = regent.1
man7_MANS = $(topic_names:%=regent-%.7)
nodist_doc_DATA = manual.html
nodist_policy_schema_DATA = target.json circuit.json settings.json
bashcompletiondir = $(datadir)/bash-completion/completions
zshcompletiondir = $(datadir)/zsh/site-functions
fishcompletiondir = $(datadir)/fish/vendor_completions.d
nodist_bashcompletion_DATA = completion/regent
nodist_zshcompletion_DATA = completion/_regent
nodist_fishcompletion_DATA = completion/regent.fish
CLEANFILES += regent.1 $(man7_MANS) $(nodist_doc_DATA) \
	$(nodist_policy_schema_DATA) src/cli/texts.c \
	$(nodist_bashcompletion_DATA) \
	$(nodist_zshcompletion_DATA) $(nodist_fishcompletion_DATA)

regent.1: regent$(EXEEXT)
	$(AM_V_GEN)$(EMULATOR) ./regent$(EXEEXT) help --man > $@
regent-%.7: regent$(EXEEXT)
	$(AM_V_GEN)$(EMULATOR) ./regent$(EXEEXT) help $* --man > $@
manual.html: regent$(EXEEXT)
	$(AM_V_GEN)$(EMULATOR) ./regent$(EXEEXT) help --html > $@
target.json circuit.json settings.json: regent$(EXEEXT)
	$(AM_V_GEN)$(EMULATOR) ./regent$(EXEEXT) help $(@:.json=) --schema > $@
completion/regent: regent$(EXEEXT)
	$(AM_V_GEN)$(MKDIR_P) completion && \
	    $(EMULATOR) ./regent$(EXEEXT) completion bash > $@
completion/_regent: regent$(EXEEXT)
	$(AM_V_GEN)$(MKDIR_P) completion && \
	    $(EMULATOR) ./regent$(EXEEXT) completion zsh > $@
completion/regent.fish: regent$(EXEEXT)
	$(AM_V_GEN)$(MKDIR_P) completion && \
	    $(EMULATOR) ./regent$(EXEEXT) completion fish > $@

EXTRA_DIST += src/cli/README.md
