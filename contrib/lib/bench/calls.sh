# What a call costs behind a circuit: libregent, with an agent that takes in what
# is reported, and sony/gobreaker's two-step breaker. And how long the policy's
# word on a request takes, where the circuit denies.
#
# Times are told beside the calibration loop (tests/bench/calibrate.h), or beside an
# exchange with a thread that does one loop: as measured on two cores with twenty
# programs on them, a check was 2.0 to 2.5 thousandths of a loop, the 99th
# percentile of questions twice that of exchanges, and what an endless policy took
# beyond the application's patience 0.8 to 1.4 of it.

agent_circuits() {
	tests/bench/bench_calls "$data/agent-1/circuits" payments 0.1
}

# agent_outcomes SAMPLE: a counter of the agent, when all is taken in.
agent_outcomes() {
	sleep 1
	python3 -c 'import sys, urllib.request
text = urllib.request.urlopen(sys.argv[1]).read().decode()
print(int(sum(float(line.split()[1]) for line in text.splitlines()
              if line.startswith(sys.argv[2]))))' \
		"http://127.0.0.1:$agent_port/metrics" "$1"
}

# calls_rows GROUP
calls_rows() {
	local threads ours peer accepted lost
	local taken='regent_agent_outcomes_total{result="accepted"}'
	prepare regent regentd regent-agent tests/bench/bench_commits \
		tests/bench/bench_calls
	prepare_go gobreaker
	start_regent
	echo '{"service": "payments"}' | ./regent circuit put \
		eu/shop/circuit/payments - --socket "$(leader_socket)" >/dev/null ||
		fail "no circuit"
	agent_of 1
	until_ok 15 "waited for the agent's circuits" agent_circuits
	accepted=$(agent_outcomes "$taken")
	lost=$(agent_outcomes regent_agent_outcomes_dropped_total)
	: >calls.regent
	: >calls.gobreaker
	for _ in $(seq "$rounds"); do
		tests/bench/bench_calls "$data/agent-1/circuits" payments \
			"$seconds" >>calls.regent || fail "bench_calls failed"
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
		"$(median calls.regent check.1)")" x '<=' 1.1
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
	row "$1" accepted $(($(agent_outcomes "$taken") - accepted)) calls
	row "$1" dropped_by_agent \
		$(($(agent_outcomes regent_agent_outcomes_dropped_total) - lost)) calls
	stop_all
}

# ask_rows GROUP: a policy that answers, and one that never ends.
ask_rows() {
	local name id words=(--socket)
	prepare regent regentd regent-agent tests/bench/bench_commits \
		tests/bench/bench_ask
	start_regent
	push_policy "$top/tests/bench/ask.rego"
	for name in quick endless; do
		echo "{\"service\": \"$name\", \"window_s\": 10, \"open_ms\": 300000}" |
			./regent circuit put "eu/shop/circuit/$name" - \
				--socket "$(leader_socket)" >/dev/null || fail "no circuit"
	done
	# Whoever leads gets the reports.
	words+=("$data/agent-1.sock")
	for id in 2 3; do
		words+=(--controllers "tcp://127.0.0.1:$((base + 3 + id)),$(
		)tcp://127.0.0.1:$((base + 6 + id)),tcp://127.0.0.1:$((base + 9 + id))")
	done
	agent_of 1 "${words[@]}"
	until_ok 15 "waited for the agent" agent_knows endless
	: >ask.quick
	: >ask.endless
	for _ in $(seq "$rounds"); do
		tests/bench/bench_ask "$data/agent-1/circuits" quick \
			'{"role": "admin"}' 5000 "$seconds" >>ask.quick &&
			tests/bench/bench_ask "$data/agent-1/circuits" endless \
				'{"number": -1}' 100 "$seconds" >>ask.endless ||
			fail "bench_ask failed"
	done
	for name in quick endless; do
		row "$1" "ask.$name.bare.p99" "$(median ask.$name bare.p99)" ms
	done
	row "$1" ask.rate "$(median ask.quick rate)" /s
	row "$1" ask.p50 "$(median ask.quick p50)" ms
	row "$1" ask.p99 "$(median ask.quick p99)" ms
	row "$1" ask.p99.over_bare "$(ratio "$(median ask.quick p99)" \
		"$(median ask.quick bare.p99)")" x '<=' 8
	row "$1" ask.answered "$(median ask.quick allowed)" %
	row "$1" ask.endless.p50 "$(median ask.endless p50)" ms
	row "$1" ask.endless.p99 "$(median ask.endless p99)" ms
	# Of what it takes longer than the application waits.
	row "$1" ask.endless.late.over_bare "$(awk -v p99="$(median ask.endless \
		p99)" -v bare="$(median ask.endless bare.p99)" \
		'BEGIN { printf "%.2f", (p99 - 1.5) / bare }')" x '<=' 5
	stop_all
}

group_circuit() {
	calls_rows circuit
	ask_rows circuit
}

decisions_calls() { calls_rows decisions; }

decisions_ask() { ask_rows decisions; }
