# tests/system: pytest suites that run real processes; `run` starts pytest. The slowest
# files are listed first.
system_tests = \
	tests/system/test_decisions.py \
	tests/system/test_demo.py \
	tests/system/test_doctor.py \
	tests/system/test_getting_started.py \
	tests/system/test_target_size.py \
	tests/system/test_tenancy.py \
	tests/system/test_lease.py \
	tests/system/test_agents.py \
	tests/system/test_call_settings.py \
	tests/system/test_cluster.py \
	tests/system/test_daemon_lifecycle.py \
	tests/system/test_disaster_recovery.py \
	tests/system/test_membership.py \
	tests/system/test_metric_receivers.py \
	tests/system/test_metric_windows.py \
	tests/system/test_grafana_dashboard.py \
	tests/system/test_bundle_sources.py \
	tests/system/test_data_documents.py \
	tests/system/test_decision_log.py \
	tests/system/test_agent_tenancy.py \
	tests/system/test_ext_authz.py \
	tests/system/test_failure_modes.py \
	tests/system/test_overrides.py \
	tests/system/test_plugins.py \
	tests/system/test_emergency_stop.py \
	tests/system/test_audit.py \
	tests/system/test_backup.py \
	tests/system/test_bundle_signatures.py \
	tests/system/test_formats.py \
	tests/system/test_disk_space.py \
	tests/system/test_volumes.py \
	tests/system/test_upgrade.py \
	tests/system/test_member_mtls.py \
	tests/system/test_agent_disk.py \
	tests/system/test_agent_mtls.py \
	tests/system/test_feed.py \
	tests/system/test_https_auth.py \
	tests/system/test_health.py \
	tests/system/test_held_changes.py \
	tests/system/test_history.py \
	tests/system/test_report.py \
	tests/system/test_revocation.py \
	tests/system/test_rollout.py \
	tests/system/test_rollout_verdicts.py \
	tests/system/test_staging.py \
	tests/system/test_rollout_cli.py \
	tests/system/test_dashboard_api.py \
	tests/system/test_enrollment.py \
	tests/system/test_plugin_metrics.py \
	tests/system/test_promql_queries.py \
	tests/system/test_libregent_circuits.py \
	tests/system/test_program_basics.py \
	tests/system/test_hardening.py \
	tests/system/test_bundle_validation.py \
	tests/system/test_malformed_input.py \
	tests/system/test_alert_rules.py \
	tests/system/test_notifications.py \
	tests/system/test_readme.py \
	tests/system/test_reference.py \
	tests/system/test_multi_cluster.py \
	tests/system/test_rbac.py \
	tests/system/test_admission.py \
	tests/system/test_admin_commands.py
TESTS += $(system_tests)
dist_check_SCRIPTS += tests/system/run
EXTRA_DIST += tests/data/make \
	tests/data/0.1.0-libraft-0.15.zip tests/data/0.1.0-libraft-0.22.zip
EXTRA_DIST += $(system_tests) \
	tests/system/agent_client.py \
	tests/system/conftest.py \
	tests/system/fleet.py \
	tests/system/tls_client.py \
	tests/system/tls_flood.py \
	tests/system/scripted_plugin.py \
	tests/system/tcp_proxy.py \
	tests/system/wire.py

# regentd of a simulated next version, for the upgrade test. next_format.c overrides
# an object in the libraries.
check_PROGRAMS += tests/system/regentd-next
tests_system_regentd_next_SOURCES = src/controller/main.c tests/system/next_format.c
tests_system_regentd_next_LDADD = $(CONTROLLER_LIBS)
