# With libFuzzer, FUZZ_MAIN is empty and libFuzzer supplies main(). Without it, each
# harness replays its corpus in tests/fuzz/corpus/NAME.
EXTRA_DIST += tests/fuzz/owner.h tests/fuzz/replay.c tests/fuzz/corpus

fuzzers = \
	tests/fuzz/fuzz_accesslog \
	tests/fuzz/fuzz_again \
	tests/fuzz/fuzz_answer \
	tests/fuzz/fuzz_backup \
	tests/fuzz/fuzz_builtin \
	tests/fuzz/fuzz_bundle \
	tests/fuzz/fuzz_compile \
	tests/fuzz/fuzz_desired \
	tests/fuzz/fuzz_envoy \
	tests/fuzz/fuzz_eval \
	tests/fuzz/fuzz_format \
	tests/fuzz/fuzz_glob \
	tests/fuzz/fuzz_graphql \
	tests/fuzz/fuzz_grpc \
	tests/fuzz/fuzz_history \
	tests/fuzz/fuzz_intake \
	tests/fuzz/fuzz_json \
	tests/fuzz/fuzz_lsp \
	tests/fuzz/fuzz_msgpack \
	tests/fuzz/fuzz_opa \
	tests/fuzz/fuzz_otlp \
	tests/fuzz/fuzz_parts \
	tests/fuzz/fuzz_peer \
	tests/fuzz/fuzz_pki \
	tests/fuzz/fuzz_promql \
	tests/fuzz/fuzz_regex \
	tests/fuzz/fuzz_rego \
	tests/fuzz/fuzz_remote \
	tests/fuzz/fuzz_report \
	tests/fuzz/fuzz_ring \
	tests/fuzz/fuzz_scenario \
	tests/fuzz/fuzz_schema \
	tests/fuzz/fuzz_scrape \
	tests/fuzz/fuzz_seal \
	tests/fuzz/fuzz_set \
	tests/fuzz/fuzz_slot \
	tests/fuzz/fuzz_spool \
	tests/fuzz/fuzz_statsd \
	tests/fuzz/fuzz_template \
	tests/fuzz/fuzz_wire \
	tests/fuzz/fuzz_workload \
	tests/fuzz/fuzz_x509 \
	tests/fuzz/fuzz_yaml
check_PROGRAMS += $(fuzzers)
TESTS += $(fuzzers)

tests_fuzz_fuzz_accesslog_SOURCES = tests/fuzz/fuzz_accesslog.c $(FUZZ_MAIN)
tests_fuzz_fuzz_accesslog_LDADD = $(AGENT_LIBS)
tests_fuzz_fuzz_accesslog_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_again_SOURCES = tests/fuzz/fuzz_again.c $(FUZZ_MAIN)
tests_fuzz_fuzz_again_LDADD = $(DECISION_LIBS)
tests_fuzz_fuzz_again_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_answer_SOURCES = tests/fuzz/fuzz_answer.c $(FUZZ_MAIN)
tests_fuzz_fuzz_answer_LDADD = $(CIRCUIT_LIBS)
tests_fuzz_fuzz_answer_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_backup_SOURCES = tests/fuzz/fuzz_backup.c $(FUZZ_MAIN)
tests_fuzz_fuzz_backup_LDADD = $(STORAGE_LIBS)
tests_fuzz_fuzz_backup_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_builtin_SOURCES = tests/fuzz/fuzz_builtin.c $(FUZZ_MAIN)
tests_fuzz_fuzz_builtin_LDADD = $(REGO_LIBS)
tests_fuzz_fuzz_builtin_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_bundle_SOURCES = tests/fuzz/fuzz_bundle.c $(FUZZ_MAIN)
tests_fuzz_fuzz_bundle_LDADD = $(BUNDLE_LIBS)
tests_fuzz_fuzz_bundle_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_compile_SOURCES = tests/fuzz/fuzz_compile.c $(FUZZ_MAIN)
tests_fuzz_fuzz_compile_LDADD = $(REGO_LIBS)
tests_fuzz_fuzz_compile_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_desired_SOURCES = tests/fuzz/fuzz_desired.c $(FUZZ_MAIN)
tests_fuzz_fuzz_desired_LDADD = $(CONTROLLER_LIBS)
tests_fuzz_fuzz_desired_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_envoy_SOURCES = tests/fuzz/fuzz_envoy.c $(FUZZ_MAIN)
tests_fuzz_fuzz_envoy_LDADD = $(AGENT_LIBS)
tests_fuzz_fuzz_envoy_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_eval_SOURCES = tests/fuzz/fuzz_eval.c $(FUZZ_MAIN)
tests_fuzz_fuzz_eval_LDADD = $(REGO_LIBS)
tests_fuzz_fuzz_eval_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_format_SOURCES = tests/fuzz/fuzz_format.c $(FUZZ_MAIN)
tests_fuzz_fuzz_format_LDADD = $(REGO_LIBS)
tests_fuzz_fuzz_format_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_glob_SOURCES = tests/fuzz/fuzz_glob.c $(FUZZ_MAIN)
tests_fuzz_fuzz_glob_LDADD = $(REGO_LIBS)
tests_fuzz_fuzz_glob_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_graphql_SOURCES = tests/fuzz/fuzz_graphql.c $(FUZZ_MAIN)
tests_fuzz_fuzz_graphql_LDADD = $(REGO_LIBS)
tests_fuzz_fuzz_graphql_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_grpc_SOURCES = tests/fuzz/fuzz_grpc.c $(FUZZ_MAIN)
tests_fuzz_fuzz_grpc_LDADD = $(NET_LIBS)
tests_fuzz_fuzz_grpc_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_history_SOURCES = tests/fuzz/fuzz_history.c $(FUZZ_MAIN)
tests_fuzz_fuzz_history_LDADD = $(STORAGE_LIBS)
tests_fuzz_fuzz_history_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_intake_SOURCES = tests/fuzz/fuzz_intake.c $(FUZZ_MAIN)
tests_fuzz_fuzz_intake_LDADD = $(AGENT_LIBS)
tests_fuzz_fuzz_intake_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_json_SOURCES = tests/fuzz/fuzz_json.c $(FUZZ_MAIN)
tests_fuzz_fuzz_json_LDADD = $(VALUE_LIBS)
tests_fuzz_fuzz_json_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_lsp_SOURCES = tests/fuzz/fuzz_lsp.c $(FUZZ_MAIN)
tests_fuzz_fuzz_lsp_LDADD = $(REGO_LIBS)
tests_fuzz_fuzz_lsp_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_msgpack_SOURCES = tests/fuzz/fuzz_msgpack.c $(FUZZ_MAIN)
tests_fuzz_fuzz_msgpack_LDADD = $(VALUE_LIBS)
tests_fuzz_fuzz_msgpack_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_opa_SOURCES = tests/fuzz/fuzz_opa.c $(FUZZ_MAIN)
tests_fuzz_fuzz_opa_LDADD = $(OPA_LIBS)
tests_fuzz_fuzz_opa_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_otlp_SOURCES = tests/fuzz/fuzz_otlp.c $(FUZZ_MAIN)
tests_fuzz_fuzz_otlp_LDADD = $(METRICS_LIBS) $(REGO_LIBS)
tests_fuzz_fuzz_otlp_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_parts_SOURCES = tests/fuzz/fuzz_parts.c $(FUZZ_MAIN)
tests_fuzz_fuzz_parts_LDADD = $(VALUE_LIBS)
tests_fuzz_fuzz_parts_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_peer_SOURCES = tests/fuzz/fuzz_peer.c $(FUZZ_MAIN)
tests_fuzz_fuzz_peer_LDADD = $(STORAGE_LIBS)
tests_fuzz_fuzz_peer_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_pki_SOURCES = tests/fuzz/fuzz_pki.c $(FUZZ_MAIN)
tests_fuzz_fuzz_pki_LDADD = $(NET_LIBS)
tests_fuzz_fuzz_pki_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_promql_SOURCES = tests/fuzz/fuzz_promql.c $(FUZZ_MAIN)
tests_fuzz_fuzz_promql_LDADD = $(METRICS_LIBS) $(REGO_LIBS)
tests_fuzz_fuzz_promql_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_regex_SOURCES = tests/fuzz/fuzz_regex.c $(FUZZ_MAIN)
tests_fuzz_fuzz_regex_LDADD = $(REGO_LIBS)
tests_fuzz_fuzz_regex_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_rego_SOURCES = tests/fuzz/fuzz_rego.c $(FUZZ_MAIN)
tests_fuzz_fuzz_rego_LDADD = $(REGO_LIBS)
tests_fuzz_fuzz_rego_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_remote_SOURCES = tests/fuzz/fuzz_remote.c $(FUZZ_MAIN)
tests_fuzz_fuzz_remote_LDADD = $(METRICS_LIBS) $(REGO_LIBS)
tests_fuzz_fuzz_remote_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_report_SOURCES = tests/fuzz/fuzz_report.c $(FUZZ_MAIN)
tests_fuzz_fuzz_report_LDADD = $(METRICS_LIBS) $(REGO_LIBS)
tests_fuzz_fuzz_report_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_ring_SOURCES = tests/fuzz/fuzz_ring.c $(FUZZ_MAIN)
tests_fuzz_fuzz_ring_LDADD = $(CIRCUIT_LIBS)
tests_fuzz_fuzz_ring_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_scenario_SOURCES = tests/fuzz/fuzz_scenario.c $(FUZZ_MAIN)
tests_fuzz_fuzz_scenario_LDADD = $(DECISION_LIBS)
tests_fuzz_fuzz_scenario_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_schema_SOURCES = tests/fuzz/fuzz_schema.c $(FUZZ_MAIN)
tests_fuzz_fuzz_schema_LDADD = $(REGO_LIBS)
tests_fuzz_fuzz_schema_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_scrape_SOURCES = tests/fuzz/fuzz_scrape.c $(FUZZ_MAIN)
tests_fuzz_fuzz_scrape_LDADD = $(METRICS_LIBS) $(REGO_LIBS)
tests_fuzz_fuzz_scrape_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_seal_SOURCES = tests/fuzz/fuzz_seal.c $(FUZZ_MAIN)
tests_fuzz_fuzz_seal_LDADD = $(NET_LIBS)
tests_fuzz_fuzz_seal_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_set_SOURCES = tests/fuzz/fuzz_set.c src/cli/rego/opa_config.c $(FUZZ_MAIN)
tests_fuzz_fuzz_set_LDADD = $(CLI_LIBS)
tests_fuzz_fuzz_set_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_slot_SOURCES = tests/fuzz/fuzz_slot.c $(FUZZ_MAIN)
tests_fuzz_fuzz_slot_LDADD = $(METRICS_LIBS) $(REGO_LIBS)
tests_fuzz_fuzz_slot_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_spool_SOURCES = tests/fuzz/fuzz_spool.c $(FUZZ_MAIN)
tests_fuzz_fuzz_spool_LDADD = $(OPA_LIBS)
tests_fuzz_fuzz_spool_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_statsd_SOURCES = tests/fuzz/fuzz_statsd.c $(FUZZ_MAIN)
tests_fuzz_fuzz_statsd_LDADD = $(METRICS_LIBS) $(REGO_LIBS)
tests_fuzz_fuzz_statsd_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_template_SOURCES = tests/fuzz/fuzz_template.c $(FUZZ_MAIN)
tests_fuzz_fuzz_template_LDADD = $(REGO_LIBS)
tests_fuzz_fuzz_template_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_wire_SOURCES = tests/fuzz/fuzz_wire.c $(FUZZ_MAIN)
tests_fuzz_fuzz_wire_LDADD = $(API_LIBS)
tests_fuzz_fuzz_wire_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_workload_SOURCES = tests/fuzz/fuzz_workload.c $(FUZZ_MAIN)
tests_fuzz_fuzz_workload_LDADD = $(AGENT_LIBS)
tests_fuzz_fuzz_workload_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_x509_SOURCES = tests/fuzz/fuzz_x509.c $(FUZZ_MAIN)
tests_fuzz_fuzz_x509_LDADD = $(REGO_LIBS)
tests_fuzz_fuzz_x509_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_yaml_SOURCES = tests/fuzz/fuzz_yaml.c $(FUZZ_MAIN)
tests_fuzz_fuzz_yaml_LDADD = $(REGO_LIBS)
tests_fuzz_fuzz_yaml_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
