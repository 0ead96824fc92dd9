# Benchmark group `harm`: searches random services for one that the default autoscaling harms
# (tests/bench/harm). SERVICES is their number (default: 2000). Seeds 1 to 3 were used for tuning.
# It then does the same for the default circuit, with DEPENDENCIES (default: 2000).
#
# shellcheck shell=bash disable=SC2154 # contrib/bench sets the shared variables.

group_harm() {
	harm_services
	harm_circuits
}

# sample_floor REACHED MARGIN SIZE: prints the floor for a random sample of SIZE. REACHED is
# today's result, and MARGIN is the signed allowance for another seed with a sample of 2,000,
# about four standard errors. Like the standard error, it grows as the sample shrinks.
sample_floor() {
	awk -v reached="$1" -v margin="$2" -v size="$3" \
		'BEGIN { printf "%.2f", reached + margin * sqrt(2000 / size) }'
}

harm_circuits() {
	local name value size=${DEPENDENCIES:-2000}
	prepare tests/bench/harm/bench_circuit_harm
	python3 "$top/tests/bench/harm/circuit_summary.py" tests/bench/harm/bench_circuit_harm \
		--seed "${SEED:-3}" --dependencies "$size" >harm.out ||
		fail "the simulation failed"
	while read -r name value; do
		case $name in
		dependencies) row harm "circuit.$name" "$value" dependencies ;;
		holds.regent)
			row harm "circuit.$name" "$value" % '>=' "$(sample_floor 98.7 -1.1 "$size")" 99 ;;
		*) row harm "circuit.$name" "$value" % ;;
		esac
	done <harm.out
}

harm_services() {
	local name unit operator reached margin goal size=${SERVICES:-2000}
	prepare tests/bench/harm/bench_harm
	rm -rf harm
	python3 "$top/tests/bench/harm/summary.py" tests/bench/harm/bench_harm "$build/harm" \
		--seed "${SEED:-4}" --services "$size" >harm.out ||
		fail "the simulation failed"
	while read -r name unit operator reached margin goal; do
		row harm "$name" "$(median harm.out "$name")" "$unit" \
			${operator:+"$operator" "$(sample_floor "$reached" "$margin" "$size")" "$goal"}
	done <<-END
		services services
		harm.holds % >= 97.65 -1.3 99.9
		recovery.holds % >= 99.2 -0.8 99.5
		trap.holds % >= 99.75 -0.45 100
		cost.median x <= 1.43 0.12 1
		cost.p99 x <= 8.3 3 2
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
