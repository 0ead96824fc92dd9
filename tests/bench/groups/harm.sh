# The groups of tests/bench/harm look for services on which Regent does harm. Tune on some seeds,
# and publish the figures of another.
#
# shellcheck shell=bash disable=SC2154 # contrib/bench sets the shared variables.

# Searches random services for one that the default autoscaling harms, and writes each as a file for
# `regent policy simulate`. It then does the same for the edges of call graphs, and for the default
# circuit. SERVICES, GRAPHS and DEPENDENCIES are their numbers (default: 2000, 600 and 2000). Seeds
# below 59 served for tuning, and 1 to 3 for the forecaster.
#
# Run it after a change of the forecaster or of the call graph. tests/bench/harm/graphs.py runs only
# the graphs, and its `--only INDEX` prints the decisions of one.
#
# After a change of a rule of capacity, the call graph, the trial, the guards or the concurrency
# limiter, `--without RULE` compares each service with and without it. A new rule needs its row in
# src/decision/ablation.md.
group_harm() {
	if [ -n "$without" ]; then
		harm_without
		return
	fi
	harm_services
	harm_dimensions
	harm_week
	harm_replacements
	group_causes
	group_rivals
	harm_graphs
	harm_circuits
}

# Compares each service with itself, with and without rules. ablation.py has the default sizes.
harm_without() {
	local name value unit
	prepare tests/bench/harm/bench_harm tests/bench/harm/bench_graph \
		tests/bench/harm/bench_circuit_harm
	python3 "$top/tests/bench/harm/ablation.py" "$build" --without "$without" \
		--seed "${SEED:-59}" ${SERVICES:+--services "$SERVICES"} ${GRAPHS:+--graphs "$GRAPHS"} \
		${DEPENDENCIES:+--dependencies "$DEPENDENCIES"} >harm.out ||
		fail "the simulation failed"
	while read -r name value unit; do
		row harm "without.$name" "$value" "$unit"
	done <harm.out
}

# Simulates random services under Regent, an oracle, Knative's KPA and the HPA. Run it after a
# change of the size of a step, or of how a proxy's calls in flight are read. RIVALS_FLAGS has
# options of rivals.py: `--save FILE` before a change, and `--against FILE` after it, compare each
# service with itself. Use a new seed, and read the worst ten services.
#
# The floors apply at the full scale. They allow for another seed, where an outage adds 0.07 points.
group_rivals() {
	local name value unit bounds flags=${RIVALS_FLAGS:-}
	prepare tests/bench/harm/bench_rivals tests/bench/harm/bench_graph
	[[ $flags == *--against* ]] || flags+=" --seed ${SEED:-59}"
	# shellcheck disable=SC2086 # The flags are a list of words.
	python3 "$top/tests/bench/harm/rivals.py" "$build" $flags >harm.out ||
		fail "the simulation failed"
	while read -r name value unit; do
		case $name in
		true.regent.avoidable) bounds=('<=' 0.5 0.3) ;;
		true.kpa.avoidable_ratio | true.hpa.avoidable_ratio) bounds=('<=' 1 0.5) ;;
		true.counted.kpa.extra_avoidable) bounds=('<=' 0.3 0.15) ;;
		true.counted.kpa.cost_ratio) bounds=('<=' 1) ;;
		true.overloads*.regent.peak.bounded) bounds=('>=' 75 90) ;;
		*) bounds=() ;;
		esac
		[[ $flags != *--scale* ]] || bounds=()
		row rivals "$name" "$value" "$unit" "${bounds[@]}"
	done <harm.out
}

# Plays the worker model's scenarios on real servers. Run it after a change of that model. A new
# dimension needs a case in tests/bench/harm/real_servers/cases.yaml.
#
# Each figure gives two rows. They have no floor, because the real one comes from one short run.
group_worker_model() {
	local batch name real model
	prepare regent regentd regent-agent pool-hook
	"$top/contrib/peers" docker docker_engine kubernetes kubelet proxies gunicorn java_client ||
		fail "cannot install the peers"
	for batch in calls sizes kubernetes warm-up; do
		builddir=$build python3 "$top/tests/bench/harm/bench_real_servers.py" "$batch" \
			>worker-model.out 2>worker-model.log ||
			fail "bench_real_servers.py failed: $(tail -n 5 worker-model.log)"
		while read -r name real model _; do
			row worker-model "$name.real" "$real" -
			row worker-model "$name.model" "$model" -
		done < <(tail -n +2 worker-model.out)
	done
}

# Simulates steps of CPU and their false alarms, beside the HPA and an oracle. Run it after a change
# of the rule for a surge of CPU or of the pause, and tune with `--seed 1`. This prints the
# decisions of one case:
#
#   builddir=build/bench tests/lib/py tests/bench/harm/cpu_surges.py build/bench --decisions step
#
# The floors are the promises of "A surge of CPU" in the autoscaling guide.
group_cpu_model() {
	local name value unit floor quarter
	prepare tests/bench/harm/bench_cpu_surge
	python3 "$top/tests/bench/harm/cpu_surges.py" "$build" --seed "${SEED:-101}" >harm.out ||
		fail "the simulation failed"
	quarter=$(awk '$1 == "step.failed.hpa" { print $2 / 4 }' harm.out)
	while read -r name value unit; do
		case ${name%.regent} in
		step.doubled_s | 30_pods.doubled_s | http2.doubled_s) floor=10 ;;
		step.failed) floor=$quarter ;;
		step.peak | startup_30s.peak | 30_pods.peak) floor=1.7 ;;
		step.cost | startup_30s.cost | 30_pods.cost | http2.cost) floor=1.15 ;;
		job*.cost | cold_deployment.cost | garbage_collection.cost) floor=1.1 ;;
		noisy_neighbor.cost | busy_loop*.cost | flood_*.cost) floor=1.1 ;;
		# The HPA stops at 4 pods, within its tolerance. From above, the same formula stops at 5.
		flood.cost) floor=1.25 ;;
		*) floor= ;;
		esac
		row cpu-model "$name" "$value" "$unit" ${floor:+'<=' "$floor"}
	done <harm.out
}

# Sends an anonymous client's requests to real services. Run it after a change of what counts as a
# call, or of how its time is measured.
group_floods() {
	local batch fields
	prepare regent regentd regent-agent pool-hook
	install iproute2 tini
	"$top/contrib/peers" envoy proxies gunicorn || fail "cannot install the peers"
	# All cases together would overload two cores, so that an instant answer would be real work.
	for batch in "junk abandoned" "instant pulsed" costly; do
		# shellcheck disable=SC2086 # A batch is a list of words.
		builddir=$build python3 "$top/tests/bench/harm/bench_floods.py" $batch \
			>floods.out 2>floods.log || fail "bench_floods.py failed: $(tail -n 5 floods.log)"
		while read -r -a fields; do
			row floods "${fields[@]}"
		done <floods.out
	done
}

# Overloads real servers behind real proxies, under Regent and the KPA. Run it after the same
# changes as `rivals`. OVERLOAD_FLAGS selects cases, such as `envoy step`. PROGRAMS is the folder of
# another build.
group_overloads() {
	local batch fields programs
	local batches=({regent,kpa}" "{"step retries slower","hung bursts streams"})
	programs=$(realpath -m "${PROGRAMS:-$build}") || exit 2
	prepare regent regentd regent-agent
	install iproute2 tini
	"$top/contrib/peers" envoy proxies gunicorn kpa || fail "cannot install the peers"
	[ -z "${OVERLOAD_FLAGS:-}" ] || batches=("$OVERLOAD_FLAGS")
	: >overloads.log
	log "the decisions will be in $build/overloads.log"
	for batch in "${batches[@]}"; do
		# shellcheck disable=SC2086 # A batch is a list of words.
		builddir=$programs python3 "$top/tests/bench/harm/bench_overloads.py" $batch \
			--seed "${SEED:-1}" >overloads.out 2>>overloads.log ||
			fail "bench_overloads.py failed: $(tail -n 5 overloads.log)"
		while read -r -a fields; do
			row overloads "${fields[@]}"
		done <overloads.out
	done
}

# Overstates the limit of services whose metrics omit their queue, first in the worker model, and
# then on real servers.
group_hidden_queue() {
	local PATH=$PATH:/usr/sbin
	prepare regent regentd regent-agent tests/bench/harm/bench_harm
	python3 "$top/tests/bench/harm/hidden_queue.py" tests/bench/harm/bench_harm ./regent \
		--seed "${SEED:-59}" >harm.out || fail "the simulation failed"
	row hidden-queue services "$(median harm.out services)" services
	row hidden-queue outages "$(median harm.out outages)" % '<=' 15
	row hidden-queue failed "$(median harm.out failed)" % '<=' 15
	row hidden-queue failed_in_50_hours "$(median harm.out failed_in_50_hours)" % '<=' 0.5
	row hidden-queue false_limits.noise_5 "$(median harm.out false_limits.noise_5)" % '<=' 2
	row hidden-queue false_limits.noise_10 "$(median harm.out false_limits.noise_10)" %
	"$top/contrib/setup" haproxy puma >&2 || fail "contrib/setup failed"
	"$top/contrib/peers" gunicorn tomcat || fail "cannot install the peers"
	live_rows scaling/bench_stock_servers --overstated --seed "${SEED:-1}" --lead 0 --duration 780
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
		--seed "${SEED:-60}" --dependencies "$size" >harm.out ||
		fail "the simulation failed"
	while read -r name value; do
		case $name in
		dependencies) row harm "circuit.$name" "$value" dependencies ;;
		holds.regent)
			row harm "circuit.$name" "$value" % '>=' "$(sample_floor 91.1 -2.2 "$size")" 99 ;;
		each_process.holds)
			row harm "circuit.$name" "$value" % '>=' "$(sample_floor 93.9 -1.9 "$size")" 99 ;;
		healthy_process.rejected) row harm "circuit.$name" "$value" calls '<=' 0 ;;
		faulty_process.over_client) row harm "circuit.$name" "$value" x '<=' 1.5 ;;
		*) row harm "circuit.$name" "$value" % ;;
		esac
	done <harm.out
}

# harm_population NAME SIZE: runs SIZE services of a population of bench_harm.c. Each line of the
# input names a figure and its unit, and optionally an operator, today's result, a margin and a goal.
# The figures of cost are reported even if the input does not name them.
harm_population() {
	local name unit operator reached margin goal named=
	python3 "$top/tests/bench/harm/summary.py" tests/bench/harm/bench_harm "$1" \
		"$build/harm/$1" --seed "${SEED:-59}" --services "$2" >harm.out </dev/null ||
		fail "the simulation failed"
	while read -r name unit operator reached margin goal; do
		row harm "$1.$name" "$(median harm.out "$name")" "$unit" \
			${operator:+"$operator" "$(sample_floor "$reached" "$margin" "$2")" ${goal:+"$goal"}}
		named+=" $name "
	done
	for name in overshoot leftover outage; do
		[[ $named == *" $name "* ]] || row harm "$1.$name" "$(median harm.out "$name")" %
	done
}

harm_services() {
	local size=${SERVICES:-2000}
	prepare tests/bench/harm/bench_harm
	rm -rf harm
	harm_population stated "$size" <<-END
		loss % <= 1.9 1.4 1.5
		recovery.holds % >= 97.3 -1.3 99
		trap.holds % >= 99.8 -0.45 100
		cost.median x <= 1.06 0.03 1.15
		cost.p90 x <= 1.49 0.15 1.7
		cost.too_large.median x
		fixed_cost.median x
		failed.regent %
		failed.fixed %
		failed.hpa %
		excluded.from_cost %
	END
	# These are the same services, so counting arrivals must keep the same floors.
	harm_population arrivals "$size" <<-END
		loss % <= 1.9 1.4 1.5
		recovery.holds % >= 97.3 -1.3 99
		cost.median x <= 1.06 0.03 1.15
		failed.regent %
	END
	harm_population overstated "$size" <<-END
		loss % <= 11.6 3 5
		recovery.holds %
		cost.median x
	END
	harm_population overstated_hidden "$((size / 4))" <<-END
		loss %
		recovery.holds %
	END
	# About 4% of the services have a saturated dependency.
	harm_population saturated_dependency "$((2 * size))" <<-END
		services services
		loss % <= 2.9 8 5
	END
	harm_population unstated "$size" <<-END
		loss_against_fixed % <= 0.5 1 1.5
		cost.median x
	END
	harm_population faulty_scrapes "$((size / 2))" <<-END
		shrunk % <= 0 1 0
		surged % <= 0.3 1 0
		loss %
	END
	harm_population containers "$((size / 2))" <<-END
		loss %
		recovery.holds %
		cost.median x
		cost.p90 x
	END
}

# These services have the dimensions of tests/bench/harm/dimensions.c.
harm_dimensions() {
	local size=${SERVICES:-2000}
	harm_population production "$((size / 5))" <<-END
		loss % <= 5.0 1.9
		overshoot % <= 38.0 4.3
		leftover % <= 15.4 3.2 5
		outage % <= 0.0 1.0 0
		failed.regent %
		cost.median x
		goal.concurrency.overshoot %
	END
	harm_population cold_updates "$((3 * size / 40))" <<-END
		loss % <= 0.0 1.0
		overshoot % <= 18.0 3.4
		leftover % <= 14.1 3.1 5
		outage % <= 0.0 1.0 0
		failed.regent %
		cost.median x
	END
	harm_population cpu_pods "$((size / 20))" <<-END
		loss % <= 7.0 2.3
		overshoot % <= 3.0 1.5
		leftover % <= 0.0 1.0
		outage % <= 0.0 1.0 0
		failed.regent %
		cost.median x
	END
	harm_population cpu_counters "$((size / 20))" <<-END
		loss % <= 6.0 2.1
		overshoot % <= 24.0 3.8
		leftover % <= 0.0 1.0
		outage % <= 0.0 1.0 0
		failed.regent %
		cost.median x
	END
	harm_population cpu_agents "$((size / 20))" <<-END
		loss % <= 7.0 2.3
		overshoot % <= 12.0 2.9
		leftover % <= 0.0 1.0
		outage % <= 0.0 1.0 0
		failed.regent %
		cost.median x
	END
	harm_population cpu_late "$((size / 20))" <<-END
		loss % <= 9.0 2.6
		overshoot % <= 4.0 1.8
		leftover % <= 2.1 1.3
		outage % <= 0.0 1.0 0
		failed.regent %
		cost.median x
	END
	harm_population step_rule "$((size / 20))" <<-END
		loss % <= 5.0 1.9
		overshoot % <= 19.0 3.5
		leftover % <= 20.0 3.6 5
		outage % <= 1.0 1.0 0
		failed.regent %
		cost.median x
	END
}

harm_graphs() {
	local name value size=${GRAPHS:-600}
	prepare tests/bench/harm/bench_graph
	python3 "$top/tests/bench/harm/graphs.py" "$build" "$build/harm/graphs" \
		--seed "${SEED:-59}" --graphs "$size" >harm.out || fail "the simulation failed"
	while read -r name value; do
		case $name in
		graphs) row harm "graph.$name" "$value" graphs ;;
		replica_hours) row harm "graph.$name" "$value" x '<=' "$(sample_floor 1.02 0.02 "$size")" ;;
		peak) row harm "graph.$name" "$value" x ;;
		gain) row harm "graph.$name" "$value" % '>=' "$(sample_floor 19 -3.5 "$size")" ;;
		loss) row harm "graph.$name" "$value" % '<=' "$(sample_floor 0.6 1 "$size")" 1 ;;
		waste) row harm "graph.$name" "$value" % '<=' "$(sample_floor 3.7 1.7 "$size")" 1 ;;
		calm_change) row harm "graph.$name" "$value" % '<=' "$(sample_floor 0.3 1 "$size")" 0 ;;
		# An eighth of the graphs have a flood.
		passed_flood) row harm "graph.$name" "$value" % '<=' "$(sample_floor 2 4 "$size")" 0 ;;
		*) row harm "graph.$name" "$value" % ;;
		esac
	done <harm.out
}

harm_replacements() {
	local program=tests/bench/harm/bench_replacement
	prepare $program
	{ $program healthy "${SEED:-59}" 0 1000 && $program broken "${SEED:-59}" 0 200; } >harm.out ||
		fail "the simulation failed"
	row harm healthy.replaced "$(median harm.out healthy.replaced)" services '<=' 0
	row harm broken.replaced "$(median harm.out broken.replaced)" services
}

group_causes() {
	prepare tests/bench/harm/bench_causes
	SEED=${SEED:-59} tests/bench/harm/bench_causes >harm.out 2>&1 || fail "the simulation failed"
	awk '$1 == "all" { print "right", $3; print "wrong", $4; print "sent", $7; print "sent90", $8 }
		/^surges that/ { print "cured", $5 + 0; print "cured_sent", $8 }' harm.out >causes.out
	row causes right "$(median causes.out right)" % '>=' 80
	row causes wrong "$(median causes.out wrong)" % '<=' 3
	row causes lasting.sent_after.median "$(median causes.out sent)" s '<=' 130 120
	row causes lasting.sent_after.p90 "$(median causes.out sent90)" s
	row causes cured_surges "$(median causes.out cured)" services
	row causes cured_surges.sent "$(median causes.out cured_sent)" services '<=' 10 0
}

harm_week() {
	prepare regent tests/bench/harm/bench_harm
	python3 "$top/tests/bench/harm/week.py" tests/bench/harm/bench_harm ./regent \
		--seed "${SEED:-59}" >harm.out || fail "the simulation failed"
	row harm week.growth.median "$(median harm.out growth.median)" x '<=' 1.05
	row harm week.growth.max "$(median harm.out growth.max)" x
	row harm week.ratchets "$(median harm.out ratchets)" services '<=' 1 0
}
