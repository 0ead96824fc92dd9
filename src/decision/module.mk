# Fused multiply-add would make results depend on the processor.
noinst_LTLIBRARIES += src/decision/libdecision.la
src_decision_libdecision_la_CFLAGS = $(AM_CFLAGS) -ffp-contract=off
src_decision_libdecision_la_SOURCES = \
	src/decision/backtest/backtest.c \
	src/decision/backtest/backtest.h \
	src/decision/backtest/change_log.c \
	src/decision/backtest/change_log.h \
	src/decision/backtest/pipeline_builtin_circuit.c \
	src/decision/backtest/pipeline_builtin.c \
	src/decision/backtest/pipeline_builtin.h \
	src/decision/breaker/half_open.c \
	src/decision/breaker/probe_assignment.c \
	src/decision/breaker/probe_tally.c \
	src/decision/breaker/quorum.c \
	src/decision/breaker/state_machine.c \
	src/decision/breaker/load_shedding.c \
	src/decision/decision.h \
	src/decision/forecast/capacity.c \
	src/decision/forecast/checkpoint.c \
	src/decision/forecast/forecast.h \
	src/decision/forecast/forecaster.c \
	src/decision/forecast/internal.h \
	src/decision/forecast/load_model.c \
	src/decision/internal.h \
	src/decision/memory/state_codec.c \
	src/decision/pipeline/anomaly.c \
	src/decision/pipeline/circuit.c \
	src/decision/pipeline/circuit_explain.c \
	src/decision/pipeline/circuit_window.c \
	src/decision/pipeline/default_policy.c \
	src/decision/pipeline/forecast_input.c \
	src/decision/pipeline/group_budget.c \
	src/decision/pipeline/group_budget.h \
	src/decision/pipeline/input.c \
	src/decision/pipeline/internal.h \
	src/decision/pipeline/local_breaker.c \
	src/decision/pipeline/observe_sample.c \
	src/decision/pipeline/outlier.c \
	src/decision/pipeline/pipeline.h \
	src/decision/pipeline/policy.c \
	src/decision/pipeline/policy_result.c \
	src/decision/pipeline/record_replay.c \
	src/decision/pipeline/rollout_rules.c \
	src/decision/pipeline/scale_in_freeze.c \
	src/decision/pipeline/samples.c \
	src/decision/pipeline/shadow.c \
	src/decision/pipeline/signals.c \
	src/decision/pipeline/metric_delay.c \
	src/decision/pipeline/metric_status.c \
	src/decision/pipeline/metric_subscriptions.c \
	src/decision/pipeline/target.c \
	src/decision/pipeline/target_size.c \
	src/decision/pipeline/tick.c \
	src/decision/report/comparison.c \
	src/decision/report/report.h \
	src/decision/report/rollup.c \
	src/decision/report/summary.c \
	src/decision/scaling/hourly_baseline.c \
	src/decision/scaling/delay_guard.c \
	src/decision/scaling/evidence_guards.c \
	src/decision/scaling/guard.def \
	src/decision/scaling/hpa_formula.c \
	src/decision/scaling/hpa_formula.h \
	src/decision/scaling/limit_guards.c \
	src/decision/scaling/no_help_guard.c \
	src/decision/scaling/readiness_guards.c \
	src/decision/scaling/guard_chain.c \
	src/decision/settings/layers.c \
	src/decision/settings/list_settings.c \
	src/decision/settings/settings.c \
	src/decision/settings/settings.def \
	src/decision/sim/baseline_breakers.c \
	src/decision/sim/breaker.c \
	src/decision/sim/fluid_model.c \
	src/decision/sim/hpa.c \
	src/decision/sim/internal.h \
	src/decision/sim/object_state.c \
	src/decision/sim/agent_reports.c \
	src/decision/sim/result.c \
	src/decision/sim/event_loop.c \
	src/decision/sim/scaler.c \
	src/decision/sim/scenario.c \
	src/decision/sim/scenario.def \
	src/decision/sim/service_model.c \
	src/decision/sim/sim.h \
	src/decision/sim/simulate_builtin.c \
	src/decision/sim/trace.c \
	src/decision/sim/trace_agent.c \
	src/decision/sim/trace_run.c

pipeline_schemadir = $(pkgdatadir)/schema
dist_pipeline_schema_DATA = \
	src/decision/pipeline/schema/circuit-answer.json \
	src/decision/pipeline/schema/circuit-input.json \
	src/decision/pipeline/schema/scaling-answer.json \
	src/decision/pipeline/schema/scaling-input.json \
	src/decision/pipeline/schema/settings.json
