# Benchmark group `loop`: closed-loop simulation (src/decision/sim/sim.h), in which
# rejected calls and new replicas feed back into the load. Each result is the median
# or the worst of LOOP_SEEDS seeds (default: 20). The peers, and a run without any
# breaker, use the same service model.
#
# Run it after a change of the guards, the breaker or the library's policies.
#
# shellcheck shell=bash disable=SC2154 # contrib/bench sets the shared variables.

LOOP_SEEDS=${LOOP_SEEDS:-20}
LOOP_PEERS=(none gobreaker resilience4j envoy google)

# loop_result SCENARIO RULE SCALER KEY: prints one value from loop.out.
loop_result() {
	awk -v scenario="$1" -v rule="$2" -v scaler="$3" -v key="$4" '
		$1 == scenario && $2 == rule && $3 == scaler {
			for (i = 4; i < NF; i += 2) if ($i == key) print $(i + 1)
		}' loop.out
}

# loop_row NAME SCENARIO KEY UNIT OPERATOR FLOOR [GOAL]: prints Regent's result with its
# verdict, then the peers' results.
loop_row() {
	local peer
	row decisions "$1" "$(loop_result "$2" regent none "$3")" "${@:4}"
	for peer in "${LOOP_PEERS[@]}"; do
		row decisions "$1.$peer" "$(loop_result "$2" "$peer" none "$3")" "$4"
	done
}

# loop_library NAME COMMAND...: validates our model of a breaker library. It replays
# the model's calls against the real library and counts the decisions that differ.
# With no differences, the library would have produced the same run.
loop_library() {
	local name=$1 scenario
	shift
	: >"recorded.$name"
	for scenario in overload-retries retry-storm hangs; do
		tests/bench/closed_loop/bench_closed_loop "$top/policies" \
			"$loop_scenarios/circuits.yaml" \
			--only $scenario --seeds 1 --rule "$name" --steps >loop.steps ||
			fail "cannot record the calls of $name"
		"$@" >>"recorded.$name" || fail "$name failed"
	done
	rm -f loop.steps
	row decisions "loop.$name.checks" \
		"$(awk '$1 == "checks" { n += $2 } END { print n }' "recorded.$name")" \
		calls '>=' 500000
	row decisions "loop.$name.differ" \
		"$(awk '$1 == "differ" { n += $2 } END { print n }' "recorded.$name")" \
		decisions '<=' 0
}

loop_libraries() {
	prepare_java
	javac -cp 'java/lib/*' -d java "$top/tests/bench/circuits/java/Recorded.java" ||
		fail "javac failed"
	require go
	(cd "$top/tests/bench/go" && go test -c \
		-o "$build/peer_sequences" ./sequences) >&2 ||
		fail "cannot build peer sequences"
	loop_library gobreaker env RECORDED=loop.steps ./peer_sequences \
		-test.run Recorded
	loop_library resilience4j java -cp 'java:java/lib/*' Recorded loop.steps
}

# Checks that the breaker never makes an outage worse.
loop_circuits() {
	local fault required fails peer rules=()
	for peer in regent "${LOOP_PEERS[@]}"; do
		rules+=(--rule "$peer")
	done
	tests/bench/closed_loop/bench_closed_loop "$top/policies" "$loop_scenarios/circuits.yaml" \
		--seeds "$LOOP_SEEDS" "${rules[@]}" >loop.out || fail "the closed loop failed"
	# The floor is 97% of the successful calls without a breaker.
	for fails in fails-15 fails-60; do
		required=$(multiply "$(loop_result $fails none none good)" 0.97)
		loop_row "loop.$fails.good" $fails good 'of calls' '>=' \
			"$required"
	done
	loop_row loop.overload.good overload good 'of capacity' '>=' 0.9
	loop_row loop.overload.worst overload good.worst 'of capacity' '>=' 0.85
	loop_row loop.overload-retries.good overload-retries good 'of capacity' \
		'>=' 0.85
	loop_row loop.retry-storm.good retry-storm good 'of calls' '>=' 0.94
	for fault in refuses:10 hangs:12; do
		loop_row "loop.${fault%:*}.sent" "${fault%:*}" sent \
			'of calls' '<=' 0.05
		loop_row "loop.${fault%:*}.from_the_sixth_second" \
			"${fault%:*}" settled 'of calls' '<=' 0.005
		loop_row "loop.${fault%:*}.recovery" "${fault%:*}" recovery_s s \
			'<=' "${fault#*:}"
	done
	# After the faulty instance is ejected, the others can serve all calls.
	loop_row loop.one-of-seven.good one-of-seven good 'of calls' '>=' 0.97
	loop_row loop.slow.good slow good 'of calls' '>=' 0.97
}

loop_scaling() {
	local rise scaler
	tests/bench/closed_loop/bench_closed_loop "$top/policies" "$loop_scenarios/scaling.yaml" \
		--seeds "$LOOP_SEEDS" --scaler regent --scaler hpa >loop.out ||
		fail "the closed loop failed"
	for rise in flash-crowd load-step; do
		row decisions "loop.$rise.short" \
			"$(loop_result $rise none regent overloaded_s)" s '<=' \
			"$(loop_result $rise none hpa overloaded_s)"
		row decisions "loop.$rise.cost" \
			"$(loop_result $rise none regent replica_hours)" replica-h '<=' \
			"$(multiply "$(loop_result $rise none hpa replica_hours)" 1.1)"
		for scaler in regent hpa; do
			row decisions "loop.$rise.good.$scaler" \
				"$(loop_result $rise none $scaler good)" 'of calls'
		done
	done
	row decisions loop.rolling-update.changes \
		"$(loop_result rolling-update none regent changes.worst)" changes '<=' 0
	row decisions loop.rolling-update.changes.hpa \
		"$(loop_result rolling-update none hpa changes.worst)" changes
}

decisions_loop() {
	local loop_scenarios=$top/tests/bench/closed_loop/scenarios
	prepare tests/bench/closed_loop/bench_closed_loop
	loop_circuits
	loop_scaling
	loop_libraries
}

group_loop() { decisions_loop; }
