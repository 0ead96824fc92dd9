# Benchmark group `circuit`: the latency of a per-request policy check while the circuit is open.
#
# The floor is relative to a round trip to a thread that runs one calibration loop
# (tests/bench/common/calibration_loop.h), so that it holds on a busy machine. On two cores
# shared with 20 programs, the p99 of a policy check was twice that of a round trip.
#
# shellcheck shell=bash disable=SC2154 # contrib/bench sets the shared variables.
# shellcheck disable=SC2015 # `A && B || fail` is meant to fail if either command does.

# policy_check_rows GROUP: measures a policy that admits administrators.
policy_check_rows() {
	local id flags=(--socket)
	prepare regent regentd regent-agent tests/bench/cluster/bench_commits \
		tests/bench/circuits/bench_request_policy
	start_regent
	push_policy "$top/tests/bench/circuits/request_policy.rego"
	echo '{"service": "payments", "settings": {"window": "10s", "open_duration": "5m"}}' |
		./regent circuit put eu/shop/circuit/payments - --create-region \
			--socket "$(leader_socket)" >/dev/null || fail "cannot create the circuit"
	# The agent connects to all members, because reports must reach the leader.
	flags+=("$data/agent-1.sock")
	for id in 2 3; do
		flags+=(--controllers "127.0.0.1:$((base + 3 + id))")
	done
	start_agent 1 "${flags[@]}"
	until_ok 15 "the agent" agent_has_circuit payments
	: >policy.out
	for _ in $(seq "$rounds"); do
		tests/bench/circuits/bench_request_policy "$data/agent-1.sock" payments \
			'{"role": "admin"}' 5000 "$seconds" >>policy.out ||
			fail "bench_request_policy failed"
	done
	row "$1" policy.baseline.p99 "$(median policy.out baseline.p99)" ms
	row "$1" policy.rate "$(median policy.out rate)" /s
	row "$1" policy.p50 "$(median policy.out p50)" ms
	row "$1" policy.p99 "$(median policy.out p99)" ms
	row "$1" policy.p99.over_baseline "$(ratio "$(median policy.out p99)" \
		"$(median policy.out baseline.p99)")" x '<=' 8
	row "$1" policy.answered "$(median policy.out allowed)" %
	stop_all
}

group_circuit() { policy_check_rows circuit; }

decisions_policy_checks() { policy_check_rows decisions; }
