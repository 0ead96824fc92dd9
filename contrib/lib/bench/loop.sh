# A service in a closed loop (src/decision/sim/sim.h): whose callers really are denied, and
# whose instances really appear. Each figure is the median of LOOP_SEEDS (20)
# seeds, or the worst of them; beside it stand the peers' on the same plant, and
# those without any circuit.
LOOP_SEEDS=${LOOP_SEEDS:-20}
LOOP_PEERS=(none gobreaker resilience4j envoy google)

# looped SCENARIO RULE SCALER KEY: a figure of that line.
looped() {
	awk -v scenario="$1" -v rule="$2" -v scaler="$3" -v key="$4" '
		$1 == scenario && $2 == rule && $3 == scaler {
			for (i = 4; i < NF; i += 2) if ($i == key) print $(i + 1)
		}' loop.out
}

# loop_row NAME SCENARIO KEY UNIT OPERATOR BAR: Regent's figure with its bar, and
# the others'.
loop_row() {
	local peer
	row decisions "$1" "$(looped "$2" regent none "$3")" "$4" "$5" "$6"
	for peer in "${LOOP_PEERS[@]}"; do
		row decisions "$1.$peer" "$(looped "$2" "$peer" none "$3")" "$4"
	done
}

# loop_library NAME COMMAND...: asks the library itself what its rule was asked,
# and counts the answers that differ. Equal answers would have made equal runs.
loop_library() {
	local name=$1 scenario
	shift
	: >"recorded.$name"
	for scenario in melts-retries stays-down hangs; do
		tests/bench/bench_loop "$top/policies" "$loop_scenarios/circuits.yaml" \
			--only $scenario --seeds 1 --rule "$name" --steps >loop.steps ||
			fail "no steps of $name"
		"$@" >>"recorded.$name" || fail "$name failed"
	done
	rm -f loop.steps
	row decisions "loop.$name.asked" \
		"$(awk '$1 == "asked" { n += $2 } END { print n }' "recorded.$name")" \
		calls '>=' 500000
	row decisions "loop.$name.differ" \
		"$(awk '$1 == "differ" { n += $2 } END { print n }' "recorded.$name")" \
		answers '<=' 0
}

loop_libraries() {
	prepare_java
	javac -cp 'java/lib/*' -d java "$top/tests/bench/java/Recorded.java" ||
		fail "javac failed"
	find_go
	(cd "$top/tests/bench/go" && "${GO[@]}" test -c \
		-o "$build/peer_sequences" ./sequences) >&2 ||
		fail "cannot build peer sequences"
	loop_library gobreaker env RECORDED=loop.steps ./peer_sequences \
		-test.run Recorded
	loop_library resilience4j java -cp 'java:java/lib/*' Recorded loop.steps
}

# A circuit is allowed to help only.
loop_circuits() {
	local trouble least fails
	tests/bench/bench_loop "$top/policies" "$loop_scenarios/circuits.yaml" \
		--seeds "$LOOP_SEEDS" --rule regent \
		$(printf -- '--rule %s ' "${LOOP_PEERS[@]}") >loop.out ||
		fail "the closed loop failed"
	# Of the good calls that there are without a circuit.
	for fails in fails-15 fails-60; do
		least=$(times "$(looped $fails none none good)" 0.97)
		loop_row "loop.$fails.good" $fails good 'of the calls' '>=' \
			"$least"
	done
	loop_row loop.melts.good melts good 'of the capacity' '>=' 0.9
	loop_row loop.melts.worst melts good.worst 'of the capacity' '>=' 0.85
	loop_row loop.melts-retries.good melts-retries good 'of the capacity' \
		'>=' 0.85
	loop_row loop.stays-down.good stays-down good 'of the calls' '>=' 0.94
	for trouble in refuses:10 hangs:12; do
		loop_row "loop.${trouble%:*}.sent" "${trouble%:*}" sent \
			'of the calls' '<=' 0.05
		loop_row "loop.${trouble%:*}.from_the_sixth_second" \
			"${trouble%:*}" settled 'of the calls' '<=' 0.005
		loop_row "loop.${trouble%:*}.well_again" "${trouble%:*}" again_s s \
			'<=' "${trouble#*:}"
	done
	# With the bad one left out, the others can answer all.
	loop_row loop.one-of-seven.good one-of-seven good 'of the calls' '>=' 0.97
	loop_row loop.slow.good slow good 'of the calls' '>=' 0.97
}

loop_scaling() {
	local scaler
	tests/bench/bench_loop "$top/policies" "$loop_scenarios/scaling.yaml" \
		--seeds "$LOOP_SEEDS" --data "$top/tests/bench/loop.json" \
		--scaling data.tracking --scaler regent --scaler hpa >loop.out ||
		fail "the closed loop failed"
	row decisions loop.flash-crowd.short \
		"$(looped flash-crowd none regent short_s)" s '<=' \
		"$(looped flash-crowd none hpa short_s)"
	row decisions loop.flash-crowd.cost \
		"$(looped flash-crowd none regent replica_hours)" replica-h '<=' \
		"$(times "$(looped flash-crowd none hpa replica_hours)" 1.1)"
	for scaler in regent hpa; do
		row decisions "loop.flash-crowd.good.$scaler" \
			"$(looped flash-crowd none $scaler good)" 'of the calls'
	done
	row decisions loop.rolling-update.changes \
		"$(looped rolling-update none regent changes.worst)" changes '<=' 0
	row decisions loop.rolling-update.changes.hpa \
		"$(looped rolling-update none hpa changes.worst)" changes
}

decisions_loop() {
	local loop_scenarios=$top/tests/bench/scenarios
	prepare tests/bench/bench_loop
	loop_circuits
	loop_scaling
	loop_libraries
}

group_loop() { decisions_loop; }
