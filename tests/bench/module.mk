# Benchmark programs, which contrib/bench runs next to comparable software.
EXTRA_DIST += tests/bench/policy_bundle.h tests/bench/bench_cluster.py \
	tests/bench/bench_growth.py tests/bench/soak_transport.py
bench_admin_client = tests/bench/admin_client.c tests/bench/admin_client.h \
	src/cli/client/connection.c src/cli/client/connection.h
bench_calibration = tests/bench/calibration_loop.c tests/bench/calibration_loop.h

check_PROGRAMS += tests/bench/bench_eval
EXTRA_DIST += tests/bench/reference_policy.rego tests/bench/go/go.mod \
	tests/bench/go/go.sum tests/bench/go/etcd/main.go \
	tests/bench/go/gobreaker/main.go tests/bench/go/opa/main.go

EXTRA_DIST += tests/bench/joins.rego tests/bench/engine/generate_inputs.py \
	tests/bench/engine/generate_rules.py tests/bench/engine/builtin_stubs.rego \
	tests/bench/engine/api_access.rego tests/bench/engine/firewall.rego \
	tests/bench/engine/deploy_hours.rego tests/bench/engine/secret_access.rego \
	tests/bench/engine/image_layers.rego tests/bench/engine/vm_config.rego \
	tests/bench/engine/record_access.rego tests/bench/engine/role_check.rego \
	tests/bench/engine/scaling.rego tests/bench/engine/resource_sharing.rego \
	tests/bench/engine/storage_config.rego tests/bench/rust/Cargo.toml \
	tests/bench/rust/Cargo.lock tests/bench/rust/src/main.rs
tests_bench_bench_eval_SOURCES = tests/bench/bench_eval.c
tests_bench_bench_eval_LDADD = $(REGO_LIBS)

# `make bench-smoke` checks the instruction counts of small evaluations.
check_PROGRAMS += tests/bench/instruction_count
TESTS += tests/bench/instruction_count.py
EXTRA_DIST += tests/bench/instruction_count.py tests/bench/instruction_count.txt
tests_bench_instruction_count_SOURCES = tests/bench/instruction_count.c
tests_bench_instruction_count_LDADD = $(REGO_LIBS)
bench-smoke: tests/bench/instruction_count
	builddir=$(builddir) $(srcdir)/tests/py \
	$(srcdir)/tests/bench/instruction_count.py

check_PROGRAMS += tests/bench/bench_value_codecs
tests_bench_bench_value_codecs_SOURCES = tests/bench/bench_value_codecs.c
tests_bench_bench_value_codecs_LDADD = $(VALUE_LIBS)

check_PROGRAMS += tests/bench/bench_commits
tests_bench_bench_commits_SOURCES = tests/bench/bench_commits.c $(bench_admin_client)
tests_bench_bench_commits_LDADD = $(API_LIBS) $(NET_LIBS)

check_PROGRAMS += tests/bench/bench_decision_tick
tests_bench_bench_decision_tick_SOURCES = tests/bench/bench_decision_tick.c \
	$(bench_calibration)
tests_bench_bench_decision_tick_LDADD = $(DECISION_LIBS)

check_PROGRAMS += tests/bench/bench_forecast
tests_bench_bench_forecast_LDADD = $(DECISION_LIBS)

check_PROGRAMS += tests/bench/bench_publish_latency
tests_bench_bench_publish_latency_SOURCES = \
	tests/bench/bench_publish_latency.c $(bench_admin_client)
tests_bench_bench_publish_latency_LDADD = $(API_LIBS) $(NET_LIBS)

check_PROGRAMS += tests/bench/http_load_generator
EXTRA_DIST += tests/bench/envoy_authz.rego tests/bench/go/authz/main.go \
	tests/bench/bench_aws.py \
	tests/bench/bench_reaction.py \
	tests/bench/bench_scale_latency.py
tests_bench_http_load_generator_SOURCES = \
	tests/bench/http_load_generator.c $(bench_admin_client)
tests_bench_http_load_generator_LDADD = $(API_LIBS) $(NET_LIBS)

check_PROGRAMS += tests/bench/allow_all_authz_server
tests_bench_allow_all_authz_server_SOURCES = tests/bench/allow_all_authz_server.c
tests_bench_allow_all_authz_server_LDADD = $(BASE_LIBS)

check_PROGRAMS += tests/bench/bench_trace_replay
EXTRA_DIST += tests/bench/trace_replay_data.json
tests_bench_bench_trace_replay_SOURCES = tests/bench/bench_trace_replay.c
tests_bench_bench_trace_replay_LDADD = $(DECISION_LIBS) $(STORAGE_LIBS) -lm

check_PROGRAMS += tests/bench/bench_breaker_accuracy
tests_bench_bench_breaker_accuracy_SOURCES = tests/bench/bench_breaker_accuracy.c
tests_bench_bench_breaker_accuracy_LDADD = $(DECISION_LIBS) -lm

check_PROGRAMS += tests/bench/bench_circuit_check
tests_bench_bench_circuit_check_SOURCES = tests/bench/bench_circuit_check.c \
	$(bench_calibration)
tests_bench_bench_circuit_check_LIBTOOLFLAGS =
tests_bench_bench_circuit_check_LDADD = libregent.la $(BASE_LIBS)

check_PROGRAMS += tests/bench/bench_breaker_sequences
EXTRA_DIST += tests/bench/breaker_sequences.txt tests/bench/java/pom.xml \
	tests/bench/java/Sequences.java tests/bench/java/Recorded.java \
	tests/bench/go/sequences/sequences_test.go \
	tests/bench/go/sequences/recorded_test.go
tests_bench_bench_breaker_sequences_SOURCES = tests/bench/bench_breaker_sequences.c
tests_bench_bench_breaker_sequences_LDADD = $(DECISION_LIBS)

check_PROGRAMS += tests/bench/bench_metric_windows
tests_bench_bench_metric_windows_SOURCES = tests/bench/bench_metric_windows.c \
	$(bench_calibration)
tests_bench_bench_metric_windows_LDADD = $(API_LIBS) $(METRICS_LIBS) -lm

check_PROGRAMS += tests/bench/bench_request_policy
EXTRA_DIST += tests/bench/request_policy.rego
tests_bench_bench_request_policy_SOURCES = tests/bench/bench_request_policy.c \
	$(bench_calibration)
tests_bench_bench_request_policy_LIBTOOLFLAGS =
tests_bench_bench_request_policy_LDADD = libregent.la $(BASE_LIBS)

check_PROGRAMS += tests/bench/bench_metric_receivers
tests_bench_bench_metric_receivers_SOURCES = tests/bench/bench_metric_receivers.c \
	tests/unit/metrics/collect/protobuf_builder.h
tests_bench_bench_metric_receivers_LDADD = $(METRICS_LIBS) $(REGO_LIBS)

check_PROGRAMS += tests/bench/agent_load_generator
tests_bench_agent_load_generator_CFLAGS = $(AM_CFLAGS) $(UV_CFLAGS)
tests_bench_agent_load_generator_SOURCES = tests/bench/agent_load_generator.c
tests_bench_agent_load_generator_LDADD = $(AGENT_LIBS)

check_PROGRAMS += tests/bench/bench_rego_compile
tests_bench_bench_rego_compile_SOURCES = tests/bench/bench_rego_compile.c
tests_bench_bench_rego_compile_LDADD = $(REGO_LIBS)

check_PROGRAMS += tests/bench/bench_closed_loop
EXTRA_DIST += tests/bench/closed_loop_data.json tests/bench/scenarios/circuits.yaml \
	tests/bench/scenarios/circuits_edge_cases.yaml \
	tests/bench/scenarios/scaling.yaml
tests_bench_bench_closed_loop_SOURCES = tests/bench/bench_closed_loop.c $(sim_baselines)
tests_bench_bench_closed_loop_LDADD = $(DECISION_LIBS)

check_PROGRAMS += tests/bench/bench_harm
EXTRA_DIST += tests/bench/harm/summary.py tests/bench/harm/test_services.py
TESTS += tests/bench/harm/test_services.py
tests_bench_bench_harm_SOURCES = tests/bench/harm/bench_harm.c tests/bench/harm/generator.c \
	tests/bench/harm/harm.h tests/bench/harm/properties.c
tests_bench_bench_harm_LDADD = $(DECISION_LIBS)

check_PROGRAMS += tests/bench/bench_circuit_harm
EXTRA_DIST += tests/bench/harm/circuit_summary.py
tests_bench_bench_circuit_harm_SOURCES = tests/bench/harm/bench_circuit_harm.c $(sim_baselines)
tests_bench_bench_circuit_harm_LDADD = $(DECISION_LIBS) -lm

# The accelerated clock for soak_test.py. It is preloaded, so it omits DEV_CFLAGS.
check_LTLIBRARIES += tests/bench/clock_speedup.la
EXTRA_DIST += tests/bench/soak_test.py tests/bench/bench_disk.py
tests_bench_clock_speedup_la_SOURCES = tests/bench/clock_speedup.c
tests_bench_clock_speedup_la_CFLAGS = -std=c11 -Wall -Wextra
tests_bench_clock_speedup_la_LIBTOOLFLAGS =
tests_bench_clock_speedup_la_LDFLAGS = -module -avoid-version -shared -rpath /nowhere

check_PROGRAMS += tests/bench/generate_history
EXTRA_DIST += tests/bench/bench_backtest.py tests/bench/bench_envoy_retries.py
EXTRA_DIST += tests/bench/bench_live.py tests/bench/live_replica.py
EXTRA_DIST += tests/bench/bench_stock_servers.py tests/bench/stock_servers.py
EXTRA_DIST += tests/bench/bench_workers.py
EXTRA_DIST += tests/bench/kubernetes_scale.py tests/bench/bench_kubernetes.py
tests_bench_generate_history_SOURCES = tests/bench/generate_history.c
tests_bench_generate_history_LDADD = $(STORAGE_LIBS) \
	$(METRICS_LIBS)

EXTRA_DIST += tests/bench/bench_breakers.py tests/bench/go/caller/main.go \
	tests/bench/go/dependency/main.go tests/bench/node/caller.js \
	tests/bench/bench_clients.py tests/bench/go/overhead/main.go

check_PROGRAMS += tests/bench/rollouts/player
EXTRA_DIST += tests/bench/rollouts/bench_rollouts.py tests/bench/rollouts/mutants.py \
	tests/bench/rollouts/regions.py tests/bench/rollouts/test_sample.py
TESTS += tests/bench/rollouts/test_sample.py
tests_bench_rollouts_player_SOURCES = tests/bench/rollouts/player.c \
	tests/bench/rollouts/fleet.c tests/bench/rollouts/fleet.h
tests_bench_rollouts_player_LDADD = $(DECISION_LIBS) $(STORAGE_LIBS) -lm
