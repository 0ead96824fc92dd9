# tests/bench: programs that contrib/bench runs beside their peers
EXTRA_DIST += tests/bench/policies.h tests/bench/cluster.py
operator = tests/bench/admin.c tests/bench/admin.h src/cli/client/connection.c src/cli/client/connection.h
calibrate = tests/bench/calibrate.c tests/bench/calibrate.h

check_PROGRAMS += tests/bench/bench_eval
EXTRA_DIST += tests/bench/proto.rego tests/bench/go/go.mod \
	tests/bench/go/go.sum tests/bench/go/etcd/main.go \
	tests/bench/go/gobreaker/main.go tests/bench/go/opa/main.go

EXTRA_DIST += tests/bench/rows.rego tests/bench/engine/inputs.py \
	tests/bench/engine/rules.py tests/bench/engine/own.rego \
	tests/bench/engine/api.rego tests/bench/engine/firewall.rego \
	tests/bench/engine/hours.rego tests/bench/engine/keys.rego \
	tests/bench/engine/layers.rego tests/bench/engine/machine.rego \
	tests/bench/engine/records.rego tests/bench/engine/roles.rego \
	tests/bench/engine/scaling.rego tests/bench/engine/sharing.rego \
	tests/bench/engine/storage.rego tests/bench/rust/Cargo.toml \
	tests/bench/rust/Cargo.lock tests/bench/rust/src/main.rs
tests_bench_bench_eval_SOURCES = tests/bench/bench_eval.c
tests_bench_bench_eval_LDADD = $(REGO_LIBS)

# make bench-smoke: instructions of small evaluations.
check_PROGRAMS += tests/bench/smoke
TESTS += tests/bench/smoke.py
EXTRA_DIST += tests/bench/smoke.py tests/bench/smoke.txt
tests_bench_smoke_SOURCES = tests/bench/smoke.c
tests_bench_smoke_LDADD = $(REGO_LIBS)
bench-smoke: tests/bench/smoke
	builddir=$(builddir) $(srcdir)/tests/py $(srcdir)/tests/bench/smoke.py
.PHONY: bench-smoke

check_PROGRAMS += tests/bench/bench_value
tests_bench_bench_value_SOURCES = tests/bench/bench_value.c
tests_bench_bench_value_LDADD = $(VALUE_LIBS)

check_PROGRAMS += tests/bench/bench_commits
tests_bench_bench_commits_SOURCES = tests/bench/bench_commits.c $(operator)
tests_bench_bench_commits_LDADD = $(API_LIBS) $(NET_LIBS)

check_PROGRAMS += tests/bench/bench_pipeline
tests_bench_bench_pipeline_SOURCES = tests/bench/bench_pipeline.c \
	$(calibrate)
tests_bench_bench_pipeline_LDADD = $(DECISION_LIBS)

check_PROGRAMS += tests/bench/bench_publish
tests_bench_bench_publish_SOURCES = tests/bench/bench_publish.c $(operator)
tests_bench_bench_publish_LDADD = $(API_LIBS) $(NET_LIBS)

check_PROGRAMS += tests/bench/bench_http
EXTRA_DIST += tests/bench/authz.rego tests/bench/go/authz/main.go \
	tests/bench/scale.py
tests_bench_bench_http_SOURCES = tests/bench/bench_http.c $(operator)
tests_bench_bench_http_LDADD = $(API_LIBS) $(NET_LIBS)

check_PROGRAMS += tests/bench/yes_grpc
tests_bench_yes_grpc_SOURCES = tests/bench/yes_grpc.c
tests_bench_yes_grpc_LDADD = $(BASE_LIBS)

check_PROGRAMS += tests/bench/bench_replay
EXTRA_DIST += tests/bench/replay.json
tests_bench_bench_replay_SOURCES = tests/bench/bench_replay.c
tests_bench_bench_replay_LDADD = $(DECISION_LIBS) $(STORAGE_LIBS) -lm

check_PROGRAMS += tests/bench/bench_circuits
tests_bench_bench_circuits_SOURCES = tests/bench/bench_circuits.c
tests_bench_bench_circuits_LDADD = $(DECISION_LIBS) -lm

check_PROGRAMS += tests/bench/bench_calls
tests_bench_bench_calls_SOURCES = tests/bench/bench_calls.c \
	$(calibrate)
tests_bench_bench_calls_LIBTOOLFLAGS =
tests_bench_bench_calls_LDADD = libregent.la $(BASE_LIBS)

check_PROGRAMS += tests/bench/bench_sequences
EXTRA_DIST += tests/bench/sequences.txt tests/bench/java/pom.xml \
	tests/bench/java/Sequences.java tests/bench/java/Recorded.java \
	tests/bench/go/sequences/sequences_test.go \
	tests/bench/go/sequences/recorded_test.go
tests_bench_bench_sequences_SOURCES = tests/bench/bench_sequences.c
tests_bench_bench_sequences_LDADD = $(DECISION_LIBS)

check_PROGRAMS += tests/bench/bench_signal
tests_bench_bench_signal_SOURCES = tests/bench/bench_signal.c \
	$(calibrate)
tests_bench_bench_signal_LDADD = $(API_LIBS) $(METRICS_LIBS) -lm

check_PROGRAMS += tests/bench/bench_ask
EXTRA_DIST += tests/bench/ask.rego
tests_bench_bench_ask_SOURCES = tests/bench/bench_ask.c \
	$(calibrate)
tests_bench_bench_ask_LIBTOOLFLAGS =
tests_bench_bench_ask_LDADD = libregent.la $(BASE_LIBS)

check_PROGRAMS += tests/bench/bench_senders
tests_bench_bench_senders_SOURCES = tests/bench/bench_senders.c \
	tests/unit/metrics/collect/protobuf_builder.h
tests_bench_bench_senders_LDADD = $(METRICS_LIBS) $(REGO_LIBS)

check_PROGRAMS += tests/bench/bench_agents
tests_bench_bench_agents_CFLAGS = $(AM_CFLAGS) $(UV_CFLAGS)
tests_bench_bench_agents_SOURCES = tests/bench/bench_agents.c \
	tests/bench/crowd_bus.c
tests_bench_bench_agents_LDADD = $(AGENT_LIBS)

check_PROGRAMS += tests/bench/bench_rego
tests_bench_bench_rego_SOURCES = tests/bench/bench_rego.c
tests_bench_bench_rego_LDADD = $(REGO_LIBS)

check_PROGRAMS += tests/bench/bench_loop
EXTRA_DIST += tests/bench/loop.json tests/bench/scenarios/circuits.yaml \
	tests/bench/scenarios/harder.yaml \
	tests/bench/scenarios/scaling.yaml
tests_bench_bench_loop_SOURCES = tests/bench/bench_loop.c
tests_bench_bench_loop_LDADD = $(DECISION_LIBS)

# Clocks that run fast, for day.py. Without DEV_CFLAGS, as tests/chaos/disk_faults.la is.
check_LTLIBRARIES += tests/bench/haste.la
EXTRA_DIST += tests/bench/day.py
tests_bench_haste_la_SOURCES = tests/bench/haste.c
tests_bench_haste_la_CFLAGS = -std=c11 -Wall -Wextra
tests_bench_haste_la_LIBTOOLFLAGS =
tests_bench_haste_la_LDFLAGS = -module -avoid-version -shared -rpath /nowhere

check_PROGRAMS += tests/bench/fill_past
EXTRA_DIST += tests/bench/past.py
tests_bench_fill_past_SOURCES = tests/bench/fill_past.c
tests_bench_fill_past_LDADD = $(STORAGE_LIBS) \
	$(METRICS_LIBS)
