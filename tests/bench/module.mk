# Benchmark programs, which contrib/bench runs next to comparable software.
EXTRA_DIST += tests/bench/traces.md \
	tests/bench/call_graph \
	tests/bench/circuits \
	tests/bench/closed_loop \
	tests/bench/cluster \
	tests/bench/containers \
	tests/bench/common \
	tests/bench/engine \
	tests/bench/go \
	tests/bench/groups \
	tests/bench/harm \
	tests/bench/integrations \
	tests/bench/metrics \
	tests/bench/rollouts \
	tests/bench/scaling

bench_admin_client = tests/bench/common/admin_client.c tests/bench/common/admin_client.h \
	src/cli/client/connection.c src/cli/client/connection.h
bench_calibration = tests/bench/common/calibration_loop.c tests/bench/common/calibration_loop.h

check_PROGRAMS += tests/bench/engine/bench_eval
tests_bench_engine_bench_eval_SOURCES = tests/bench/engine/bench_eval.c
tests_bench_engine_bench_eval_LDADD = $(REGO_LIBS)

check_PROGRAMS += tests/bench/engine/bench_value_codecs
tests_bench_engine_bench_value_codecs_SOURCES = tests/bench/engine/bench_value_codecs.c
tests_bench_engine_bench_value_codecs_LDADD = $(VALUE_LIBS)

check_PROGRAMS += tests/bench/cluster/bench_commits
tests_bench_cluster_bench_commits_SOURCES = tests/bench/cluster/bench_commits.c \
	$(bench_admin_client)
tests_bench_cluster_bench_commits_LDADD = $(API_LIBS) $(NET_LIBS)

check_PROGRAMS += tests/bench/scaling/bench_decision_tick
tests_bench_scaling_bench_decision_tick_SOURCES = tests/bench/scaling/bench_decision_tick.c \
	$(bench_calibration)
tests_bench_scaling_bench_decision_tick_LDADD = $(DECISION_LIBS)

check_PROGRAMS += tests/bench/scaling/bench_forecast
tests_bench_scaling_bench_forecast_LDADD = $(DECISION_LIBS)

check_PROGRAMS += tests/bench/cluster/bench_publish_latency
tests_bench_cluster_bench_publish_latency_SOURCES = \
	tests/bench/cluster/bench_publish_latency.c $(bench_admin_client)
tests_bench_cluster_bench_publish_latency_LDADD = $(API_LIBS) $(NET_LIBS)

check_PROGRAMS += tests/bench/integrations/http_load_generator
tests_bench_integrations_http_load_generator_SOURCES = \
	tests/bench/integrations/http_load_generator.c $(bench_admin_client)
tests_bench_integrations_http_load_generator_LDADD = $(API_LIBS) $(NET_LIBS)

check_PROGRAMS += tests/bench/integrations/allow_all_authz_server
tests_bench_integrations_allow_all_authz_server_SOURCES = \
	tests/bench/integrations/allow_all_authz_server.c
tests_bench_integrations_allow_all_authz_server_LDADD = $(BASE_LIBS)

check_PROGRAMS += tests/bench/circuits/bench_breaker_accuracy
tests_bench_circuits_bench_breaker_accuracy_SOURCES = tests/bench/circuits/bench_breaker_accuracy.c
tests_bench_circuits_bench_breaker_accuracy_LDADD = $(DECISION_LIBS) -lm

check_PROGRAMS += tests/bench/circuits/bench_breaker_sequences
tests_bench_circuits_bench_breaker_sequences_SOURCES = \
	tests/bench/circuits/bench_breaker_sequences.c
tests_bench_circuits_bench_breaker_sequences_LDADD = $(DECISION_LIBS)

check_PROGRAMS += tests/bench/metrics/bench_metric_windows
tests_bench_metrics_bench_metric_windows_SOURCES = tests/bench/metrics/bench_metric_windows.c \
	$(bench_calibration)
tests_bench_metrics_bench_metric_windows_LDADD = $(API_LIBS) $(METRICS_LIBS) -lm

check_PROGRAMS += tests/bench/circuits/bench_request_policy
tests_bench_circuits_bench_request_policy_SOURCES = tests/bench/circuits/bench_request_policy.c \
	$(bench_calibration)
tests_bench_circuits_bench_request_policy_LDADD = $(BASE_LIBS)

check_PROGRAMS += tests/bench/metrics/bench_metric_receivers
tests_bench_metrics_bench_metric_receivers_SOURCES = tests/bench/metrics/bench_metric_receivers.c \
	tests/unit/metrics/collect/protobuf_builder.h
tests_bench_metrics_bench_metric_receivers_LDADD = $(METRICS_LIBS) $(REGO_LIBS)

check_PROGRAMS += tests/bench/cluster/agent_load_generator
tests_bench_cluster_agent_load_generator_CFLAGS = $(AM_CFLAGS) $(UV_CFLAGS)
tests_bench_cluster_agent_load_generator_SOURCES = tests/bench/cluster/agent_load_generator.c
tests_bench_cluster_agent_load_generator_LDADD = $(AGENT_LIBS)
tests_bench_cluster_agent_load_generator_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=nng_dialer_create

check_PROGRAMS += tests/bench/engine/bench_rego_compile
tests_bench_engine_bench_rego_compile_SOURCES = tests/bench/engine/bench_rego_compile.c
tests_bench_engine_bench_rego_compile_LDADD = $(REGO_LIBS)

check_PROGRAMS += tests/bench/closed_loop/bench_closed_loop
tests_bench_closed_loop_bench_closed_loop_SOURCES = tests/bench/closed_loop/bench_closed_loop.c \
	$(sim_baselines)
tests_bench_closed_loop_bench_closed_loop_LDADD = $(DECISION_LIBS)

bench_switches = tests/bench/harm/switches.c tests/bench/harm/switches.h
bench_services = tests/bench/harm/generator.c tests/bench/harm/generator.h \
	tests/bench/harm/dimensions.c tests/bench/harm/population.c tests/bench/harm/harm.h \
	tests/bench/harm/properties.c tests/bench/harm/cost.c tests/bench/harm/long_run.c
bench_kpa = tests/bench/harm/kpa.c tests/bench/harm/kpa.h

check_PROGRAMS += tests/bench/harm/bench_harm
tests_bench_harm_bench_harm_SOURCES = tests/bench/harm/bench_harm.c $(bench_services) \
	$(bench_switches)
tests_bench_harm_bench_harm_LDADD = $(DECISION_LIBS)

check_PROGRAMS += tests/bench/harm/bench_rivals
tests_bench_harm_bench_rivals_SOURCES = tests/bench/harm/bench_rivals.c $(bench_services) \
	$(bench_kpa) $(bench_switches)
tests_bench_harm_bench_rivals_LDADD = $(DECISION_LIBS)

check_PROGRAMS += tests/bench/harm/bench_replacement
tests_bench_harm_bench_replacement_SOURCES = tests/bench/harm/bench_replacement.c \
	$(bench_services) $(bench_switches)
tests_bench_harm_bench_replacement_LDADD = $(DECISION_LIBS)

if DAEMONS
check_PROGRAMS += tests/bench/harm/bench_causes
tests_bench_harm_bench_causes_SOURCES = tests/bench/harm/bench_causes.c $(bench_services)
tests_bench_harm_bench_causes_LDADD = $(CONTROLLER_LIBS) $(TEST_LIBS)
tests_bench_harm_bench_causes_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=clock_mono_ns,--wrap=clock_wall_ns
endif

check_PROGRAMS += tests/bench/harm/kpa_filter
tests_bench_harm_kpa_filter_SOURCES = tests/bench/harm/kpa_filter.c $(bench_kpa)
tests_bench_harm_kpa_filter_LDADD = $(BASE_LIBS) -lm

check_PROGRAMS += tests/bench/harm/bench_graph
tests_bench_harm_bench_graph_SOURCES = tests/bench/harm/bench_graph.c $(bench_switches)
tests_bench_harm_bench_graph_LDADD = $(DECISION_LIBS) -lm

check_PROGRAMS += tests/bench/harm/bench_cpu_surge
tests_bench_harm_bench_cpu_surge_SOURCES = tests/bench/harm/bench_cpu_surge.c $(bench_switches)
tests_bench_harm_bench_cpu_surge_LDADD = $(DECISION_LIBS) -lm

check_PROGRAMS += tests/bench/harm/bench_circuit_harm
tests_bench_harm_bench_circuit_harm_SOURCES = tests/bench/harm/bench_circuit_harm.c \
	$(sim_baselines) $(bench_switches)
tests_bench_harm_bench_circuit_harm_LDADD = $(DECISION_LIBS) -lm

# The accelerated clock for soak_test.py. It is preloaded, so it omits DEV_CFLAGS.
check_LTLIBRARIES += tests/bench/cluster/clock_speedup.la
tests_bench_cluster_clock_speedup_la_SOURCES = tests/bench/cluster/clock_speedup.c
tests_bench_cluster_clock_speedup_la_CFLAGS = -std=c23 -Wall -Wextra
tests_bench_cluster_clock_speedup_la_LIBTOOLFLAGS =
tests_bench_cluster_clock_speedup_la_LDFLAGS = -module -avoid-version -shared -rpath /nowhere

check_PROGRAMS += tests/bench/cluster/generate_history
tests_bench_cluster_generate_history_SOURCES = tests/bench/cluster/generate_history.c
tests_bench_cluster_generate_history_LDADD = $(STORAGE_LIBS) \
	$(METRICS_LIBS)

check_PROGRAMS += tests/bench/rollouts/player
tests_bench_rollouts_player_SOURCES = tests/bench/rollouts/player.c \
	tests/bench/rollouts/fleet.c tests/bench/rollouts/fleet.h
tests_bench_rollouts_player_LDADD = $(DECISION_LIBS) $(STORAGE_LIBS) -lm
