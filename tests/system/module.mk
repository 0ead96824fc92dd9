# tests/system: pytest suites that run Regent's own programs.
system_tests = \
	tests/system/test_accumulation.py \
	tests/system/test_admin_commands.py \
	tests/system/test_admission.py \
	tests/system/test_agent_disk.py \
	tests/system/test_controller_disk.py \
	tests/system/test_agent_mtls.py \
	tests/system/test_agents.py \
	tests/system/test_alert_rules.py \
	tests/system/test_archives.py \
	tests/system/test_audit.py \
	tests/system/test_backup.py \
	tests/system/test_bundle_signatures.py \
	tests/system/test_bundle_folders.py \
	tests/system/test_bundle_sources.py \
	tests/system/test_bundle_validation.py \
	tests/system/test_article.py \
	tests/system/test_c_example.py \
	tests/system/test_call_settings.py \
	tests/system/test_circuit_rules.py \
	tests/system/test_cli_failover.py \
	tests/system/test_cluster.py \
	tests/system/test_daemon_lifecycle.py \
	tests/system/test_dashboard_api.py \
	tests/system/test_data_documents.py \
	tests/system/test_decision_log.py \
	tests/system/test_decisions.py \
	tests/system/test_demo.py \
	tests/system/test_disaster_recovery.py \
	tests/system/test_disk_space.py \
	tests/system/test_divergence.py \
	tests/system/test_doctor.py \
	tests/system/test_emergency_stop.py \
	tests/system/test_enrollment.py \
	tests/system/test_ext_authz.py \
	tests/system/test_failed_answers.py \
	tests/system/test_failure_modes.py \
	tests/system/test_feed.py \
	tests/system/test_formats.py \
	tests/system/test_getting_started.py \
	tests/system/test_gitops.py \
	tests/system/test_bootstrap.py \
	tests/system/test_grafana_dashboard.py \
	tests/system/test_hardening.py \
	tests/system/test_health.py \
	tests/system/test_held_changes.py \
	tests/system/test_budgets.py \
	tests/system/test_history.py \
	tests/system/test_layers_replay.py \
	tests/system/test_plan_backtest.py \
	tests/system/test_hooks.py \
	tests/system/test_https_auth.py \
	tests/system/test_intents.py \
	tests/system/test_layers.py \
	tests/system/test_layers_dry_run.py \
	tests/system/test_ip_versions.py \
	tests/system/test_layers_admission.py \
	tests/system/test_layers_agent.py \
	tests/system/test_layers_secrets.py \
	tests/system/test_layers_cli.py \
	tests/system/test_layers_storage.py \
	tests/system/test_layers_rollout.py \
	tests/system/test_lease.py \
	tests/system/test_malformed_input.py \
	tests/system/test_member_mtls.py \
	tests/system/test_membership.py \
	tests/system/test_metric_receivers.py \
	tests/system/test_metric_windows.py \
	tests/system/test_multi_cluster.py \
	tests/system/test_notifications.py \
	tests/system/test_outages.py \
	tests/system/test_overrides.py \
	tests/system/test_plugin_cpu_surge.py \
	tests/system/test_plugin_metrics.py \
	tests/system/test_plugins.py \
	tests/system/test_pools.py \
	tests/system/test_program_basics.py \
	tests/system/test_promql_queries.py \
	tests/system/test_rbac.py \
	tests/system/test_reaction.py \
	tests/system/test_readme.py \
	tests/system/test_reference.py \
	tests/system/test_worked_examples.py \
	tests/system/test_report.py \
	tests/system/test_retired.py \
	tests/system/test_revocation.py \
	tests/system/test_rollout.py \
	tests/system/test_rollout_cli.py \
	tests/system/test_rollout_verdicts.py \
	tests/system/test_rule_reports.py \
	tests/system/test_rule_admission.py \
	tests/system/test_shared_control.py \
	tests/system/test_slow_links.py \
	tests/system/test_staging.py \
	tests/system/test_target_size.py \
	tests/system/test_upgrade.py \
	tests/system/test_version_skew.py \
	tests/system/test_volumes.py \
	tests/system/attack/test_agent_dos.py \
	tests/system/attack/test_agent_port.py \
	tests/system/attack/test_agent_saturation.py \
	tests/system/attack/test_agent_tenancy.py \
	tests/system/attack/test_client_quotas.py \
	tests/system/attack/test_controller_dos.py \
	tests/system/attack/test_http_framing.py \
	tests/system/attack/test_impersonation.py \
	tests/system/attack/test_namespace_saturation.py \
	tests/system/attack/test_noninterference.py \
	tests/system/attack/test_oidc_tokens.py \
	tests/system/attack/test_region_isolation.py \
	tests/system/attack/test_tenancy.py
TESTS += $(system_tests)
EXTRA_DIST += $(system_tests) tests/system/conftest.py tests/system/examples

# A regentd that applies some entries differently, for test_divergence.py.
check_PROGRAMS += tests/system/regentd-diverging
tests_system_regentd_diverging_SOURCES = src/controller/main.c tests/system/diverging_apply.c
tests_system_regentd_diverging_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=state_apply
tests_system_regentd_diverging_LDADD = $(CONTROLLER_LIBS)

# The daemons of a simulated next version, for the upgrade tests. Their own files override objects
# in the libraries, or wrap functions.
check_PROGRAMS += tests/system/regentd-next tests/system/regent-agent-next
next_version_sources = tests/system/next_version/additions.c \
	tests/system/next_version/messages.c tests/system/next_version/version.c
next_version_ldflags = $(AM_LDFLAGS) -Wl,--wrap=wire_encode_fields,--wrap=sp_publish \
	-Wl,--wrap=row_enum_parse,--wrap=spec_check,--wrap=setting_layer_new
tests_system_regentd_next_SOURCES = src/controller/main.c $(next_version_sources) \
	tests/system/next_version/decisions.c tests/system/next_version/peer_frames.c
tests_system_regentd_next_LDFLAGS = $(next_version_ldflags) -Wl,--wrap=conn_send \
	-Wl,--wrap=replica_submit,--wrap=state_command_scan_format,--wrap=wire_check
tests_system_regentd_next_LDADD = $(CONTROLLER_LIBS)
tests_system_regent_agent_next_SOURCES = src/agent/main.c $(next_version_sources) \
	tests/system/next_version/agent_mode.c
tests_system_regent_agent_next_LDFLAGS = $(next_version_ldflags) -Wl,--wrap=unknown_value_find
tests_system_regent_agent_next_LDADD = $(AGENT_LIBS)
