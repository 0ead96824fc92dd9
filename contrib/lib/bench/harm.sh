# Benchmark group `harm`: searches random services for one that the default autoscaling harms
# (tests/bench/harm). SERVICES is their number (default: 2000). Seeds 1 to 3 were used for tuning.
# It then does the same for the default circuit, with DEPENDENCIES (default: 2000).
group_harm() {
	harm_services
	harm_circuits
}

harm_circuits() {
	local name value
	prepare tests/bench/harm/bench_circuit_harm
	python3 "$top/tests/bench/harm/circuit_summary.py" tests/bench/harm/bench_circuit_harm \
		--seed "${SEED:-3}" --dependencies "${DEPENDENCIES:-2000}" >harm.out ||
		fail "the simulation failed"
	while read -r name value; do
		case $name in
		dependencies) row harm "circuit.$name" "$value" dependencies ;;
		holds.regent) row harm "circuit.$name" "$value" % '>=' 99 ;;
		*) row harm "circuit.$name" "$value" % ;;
		esac
	done <harm.out
}

harm_services() {
	local name unit operator threshold
	prepare tests/bench/harm/bench_harm
	rm -rf harm
	python3 "$top/tests/bench/harm/summary.py" tests/bench/harm/bench_harm "$build/harm" \
		--seed "${SEED:-4}" --services "${SERVICES:-2000}" >harm.out ||
		fail "the simulation failed"
	while read -r name unit operator threshold; do
		row harm "$name" "$(median harm.out "$name")" "$unit" \
			${operator:+"$operator" "$threshold"}
	done <<-END
		services services >= 2000
		harm.holds % >= 99.9
		recovery.holds % >= 99.5
		trap.holds % >= 100
		cost.median x <= 1
		cost.p99 x <= 2
		cost.too_small.median x
		cost.right.median x
		cost.too_large.median x
		fixed_cost.median x
		fixed_cost.p99 x
		failed.regent %
		failed.fixed %
		failed.hpa %
		excluded.from_cost %
		rule.rise %
		rule.pause %
		rule.slow_dependency %
	END
}
