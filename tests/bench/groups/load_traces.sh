# Benchmark group `traces`, which runs `regent policy simulate --trace` on every CSV file in the
# folder LOAD_TRACES, at SLO budgets of 1% and 0.1%. It compares the built-in policy with
# an HPA that is tuned in hindsight and with the clairvoyant optimum. Costs are summarized
# by their geometric mean. STARTUP is the startup time of a replica (default: 120s), for
# which the floors hold. tests/bench/traces.md names the traces of those floors.
#
# Run it after a change of the forecaster.
#
# shellcheck shell=bash

# traces_run FOLDER ARGUMENT...: prints a line for each trace with its name and these figures:
# cost over the HPA's, cost over the optimum, violating percent, reversals, the HPA's reversals.
traces_run() {
	local trace
	for trace in "$1"/*.csv; do
		./regent policy simulate --trace "$trace" --startup "${STARTUP:-120s}" \
			"${@:2}" --compare hpa,optimal --json >trace.json ||
			fail "cannot simulate $trace"
		python3 - "$(basename "$trace" .csv)" <<-'END' || fail "cannot read the result of $trace"
			import json, sys
			scalers = json.load(open("trace.json"))["scalers"]
			ours, hpa, optimal = (scalers[name] for name in ("regent", "hpa", "optimal"))
			print(sys.argv[1].replace(" ", "_"),
			      round(ours["replica_hours"] / hpa["replica_hours"], 3),
			      round(ours["replica_hours"] / optimal["replica_hours"], 3),
			      ours["violating_percent"], ours["reversals_per_day"], hpa["reversals_per_day"])
		END
	done
}

# geometric_mean FILE COLUMN
geometric_mean() {
	awk -v column="$2" '{ sum += log($column) } END { printf "%.3f", exp(sum / NR) }' "$1"
}

group_traces() {
	local name over_hpa violating
	has_traces LOAD_TRACES "the group traces" || return 0
	prepare regent tests/bench/scaling/bench_forecast
	tests/bench/scaling/bench_forecast >forecast.out || fail "bench_forecast failed"
	row traces tick_10000 "$(median forecast.out with)" ms
	row traces tick_over_no_forecast "$(median forecast.out ratio)" x '<=' 1.5
	traces_run "$LOAD_TRACES" --slo-budget 1% >traces.1
	traces_run "$LOAD_TRACES" --slo-budget 0.1% >traces.01
	while read -r name over_hpa _ violating _; do
		row traces "1%.$name.cost_over_hpa" "$over_hpa" x '<=' 1.12 1.06
		row traces "1%.$name.violating" "$violating" % '<=' 1
	done <traces.1
	row traces 1%.cost_over_hpa "$(geometric_mean traces.1 2)" x '<=' 1 0.94
	row traces 1%.cost_over_optimal "$(geometric_mean traces.1 3)" x '<=' 1.3 1.24
	# A trace on which an autoscaler never reverses counts as one reversal a day.
	awk '{ print ($5 > 1 ? $5 : 1) / ($6 > 1 ? $6 : 1) }' traces.1 >traces.reversals
	row traces 1%.reversals_over_hpa "$(geometric_mean traces.reversals 1)" x '<=' 2.4 2
	while read -r name over_hpa _ violating _; do
		row traces "0.1%.$name.cost_over_hpa" "$over_hpa" x
		row traces "0.1%.$name.violating" "$violating" % '<=' 0.2
	done <traces.01
	row traces 0.1%.cost_over_hpa "$(geometric_mean traces.01 2)" x '<=' 0.76 0.70
	row traces 0.1%.cost_over_optimal "$(geometric_mean traces.01 3)" x
}
