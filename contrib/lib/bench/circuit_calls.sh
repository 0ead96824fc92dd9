# Benchmark group `circuit`: the cost of guarding a call with libregent (with an
# agent that ingests the outcomes) against sony/gobreaker's two-step breaker, and the
# latency of a per-request policy check while the circuit is open.
#
# Floors are relative to the calibration loop (tests/bench/common/calibration_loop.h), or to a
# round trip to a thread that runs one loop, so that they hold on a busy machine. On
# two cores shared with 20 programs, a check took 2.0 to 2.5 thousandths of a loop,
# the p99 of a policy check was twice that of a round trip, and a non-terminating
# policy overran the client's timeout by 0.8 to 1.4 times that p99.
#
# shellcheck shell=bash disable=SC2154 # contrib/bench sets the shared variables.
# shellcheck disable=SC2015 # `A && B || fail` is meant to fail if either command does.

agent_circuits() {
	tests/bench/circuits/bench_circuit_check "$data/agent-1/circuits" payments 0.1
}

# agent_outcomes SAMPLE: waits for ingestion, then prints one of the agent's
# counters.
agent_outcomes() {
	sleep 1
	python3 -c 'import sys, urllib.request
text = urllib.request.urlopen(sys.argv[1]).read().decode()
print(int(sum(float(line.split()[1]) for line in text.splitlines()
              if line.startswith(sys.argv[2]))))' \
		"http://127.0.0.1:$agent_port/metrics" "$1"
}

# calls_rows GROUP: measures the cost of a check, with and without a report.
calls_rows() {
	local threads ours peer accepted lost
	local accepted_sample='regent_agent_outcomes_total{result="accepted"}'
	prepare regent regentd regent-agent tests/bench/cluster/bench_commits \
		tests/bench/circuits/bench_circuit_check
	prepare_go gobreaker
	start_regent
	# A check without a report is a call that hangs, and must not open the circuit.
	echo '{"service": "payments", "settings": {"slow_call_duration": "100s"}}' |
		./regent circuit put eu/shop/circuit/payments - --create-region \
			--socket "$(leader_socket)" >/dev/null ||
		fail "cannot create the circuit"
	start_agent 1
	until_ok 15 "the agent's circuits" agent_circuits
	accepted=$(agent_outcomes "$accepted_sample")
	lost=$(agent_outcomes regent_agent_outcomes_dropped_total)
	: >calls.regent
	: >calls.gobreaker
	for _ in $(seq "$rounds"); do
		tests/bench/circuits/bench_circuit_check "$data/agent-1/circuits" payments \
			"$seconds" >>calls.regent || fail "bench_circuit_check failed"
		for threads in 1 2; do
			./peer_gobreaker $threads "$seconds" |
				sed "s/ /.$threads /" >>calls.gobreaker ||
				fail "gobreaker's run failed"
		done
	done
	for threads in 1 2; do
		row "$1" "check.$threads" "$(median calls.regent check.$threads)" ns
		row "$1" "check.$threads.loops" \
			"$(median calls.regent check.$threads.loops)" \
			'thousandths of a loop' '<=' 4
	done
	row "$1" check.2_over_1 "$(ratio "$(median calls.regent check.2)" \
		"$(median calls.regent check.1)")" x '<=' 1.4 1.1
	for threads in 1 2; do
		ours=$(median calls.regent check_report.$threads) &&
			peer=$(median calls.gobreaker check_report.$threads) || exit 2
		row "$1" "check_report.$threads" "$ours" ns
		row "$1" "check_report.$threads.gobreaker" "$peer" ns
		row "$1" "check_report.$threads.over_gobreaker" \
			"$(ratio "$ours" "$peer")" x '<=' 0.5
	done
	row "$1" reported "$(awk '$1 == "reported" { n += $2 } END { print n }' \
		calls.regent)" calls
	row "$1" dropped "$(awk '$1 == "dropped" { n += $2 } END { print n + 0 }' \
		calls.regent)" calls
	row "$1" accepted $(($(agent_outcomes "$accepted_sample") - accepted)) calls
	row "$1" dropped_by_agent \
		$(($(agent_outcomes regent_agent_outcomes_dropped_total) - lost)) calls
	stop_all
}

# policy_check_rows GROUP: measures a fast policy and one that never terminates.
policy_check_rows() {
	local name id flags=(--socket)
	prepare regent regentd regent-agent tests/bench/cluster/bench_commits \
		tests/bench/circuits/bench_request_policy
	start_regent
	push_policy "$top/tests/bench/circuits/request_policy.rego"
	for name in quick endless; do
		echo "{\"service\": \"$name\", \"settings\": {\"window\": \"10s\", \"open_duration\": \"5m\"}}" |
			./regent circuit put "eu/shop/circuit/$name" - --create-region \
				--socket "$(leader_socket)" >/dev/null || fail "cannot create the circuit"
	done
	# The agent connects to all members, because reports must reach the leader.
	flags+=("$data/agent-1.sock")
	for id in 2 3; do
		flags+=(--controllers "127.0.0.1:$((base + 3 + id))")
	done
	start_agent 1 "${flags[@]}"
	until_ok 15 "the agent" agent_has_circuit endless
	: >policy.quick
	: >policy.endless
	for _ in $(seq "$rounds"); do
		tests/bench/circuits/bench_request_policy "$data/agent-1/circuits" quick \
			'{"role": "admin"}' 5000 "$seconds" >>policy.quick &&
			tests/bench/circuits/bench_request_policy "$data/agent-1/circuits" endless \
				'{"number": -1}' 100 "$seconds" >>policy.endless ||
			fail "bench_request_policy failed"
	done
	for name in quick endless; do
		row "$1" "policy.$name.baseline.p99" "$(median policy.$name baseline.p99)" ms
	done
	row "$1" policy.rate "$(median policy.quick rate)" /s
	row "$1" policy.p50 "$(median policy.quick p50)" ms
	row "$1" policy.p99 "$(median policy.quick p99)" ms
	row "$1" policy.p99.over_baseline "$(ratio "$(median policy.quick p99)" \
		"$(median policy.quick baseline.p99)")" x '<=' 8
	row "$1" policy.answered "$(median policy.quick allowed)" %
	row "$1" policy.endless.p50 "$(median policy.endless p50)" ms
	row "$1" policy.endless.p99 "$(median policy.endless p99)" ms
	# This is the overrun beyond the client's timeout of 1.5 ms.
	row "$1" policy.endless.late.over_baseline "$(awk -v p99="$(median policy.endless \
		p99)" -v baseline="$(median policy.endless baseline.p99)" \
		'BEGIN { printf "%.2f", (p99 - 1.5) / baseline }')" x '<=' 5
	stop_all
}

group_circuit() {
	calls_rows circuit
	policy_check_rows circuit
}

decisions_calls() { calls_rows decisions; }

decisions_policy_checks() { policy_check_rows decisions; }
