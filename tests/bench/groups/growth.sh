# Benchmark group `growth`: the cost of many agents and objects
# (tests/bench/cluster/bench_growth.py).
#
# GROWTH holds options of that script, such as `--only quiet --seconds 60`.
# OTHER_BUILD is the absolute path of another build, which is then measured in the same run. It
# needs regent, regentd, regent-agent and tests/bench/cluster/agent_load_generator.
#
# Run it after a change of the cost of an agent, a target or a circuit. `--only rules` measures the
# evaluation of 50 rule files over 1,000 targets, and `--only layers` compares the bundles of 200
# teams with one bundle. `--write-guide` rewrites the table in measurements.md.
#
# shellcheck shell=bash disable=SC2154 # contrib/bench sets the shared variables.

group_growth() {
	local name value other
	prepare regent regentd regent-agent tests/bench/cluster/agent_load_generator \
		tests/bench/cluster/clock_speedup.la
	# shellcheck disable=SC2086 # GROWTH is a list of words.
	TMPDIR=/var/tmp builddir=$build python3 "$top/tests/bench/cluster/bench_growth.py" \
		${GROWTH:-} ${OTHER_BUILD:+--other-build "$OTHER_BUILD"} >growth.out ||
		fail "bench_growth.py failed; its results so far are in $build/growth.out"
	# shellcheck disable=SC2094 # The loop only reads the file.
	while read -r name value; do
		case $name in
		other.*) continue ;;
		*.count) set -- agents ;;
		*.delivered) set -- % '>=' 90 ;; # Otherwise the host was overloaded.
		agents.*.cpu | largest.*.cpu) set -- ms/s '<=' 0.8 0.12 ;;
		agents.*.memory | largest.*.memory) set -- KiB ;;
		extrapolated.return) set -- s ;;
		*.return) set -- s '<=' 60 ;;
		quiet.leader.cpu) set -- cores '<=' 0.025 0.012 ;;
		*.cpu | *.cores) set -- cores ;;
		targets.leader.memory) set -- KB '<=' 23 19 ;;
		targets.agent.memory) set -- MiB ;;
		targets.agent.writes) set -- MB/day '<=' 50 ;;
		rules.none.tick) set -- ms ;;
		rules.tick) set -- ms '<=' 1000 ;;
		budgets.none.*) set -- ms ;;
		budgets.tick.over_none) set -- x '<=' 1.1 ;;
		budgets.evaluation.over_none) set -- x ;;
		layers.*tick) set -- ms ;;
		layers.over_one_bundle) set -- x '<=' 1 ;;
		layers.document.memory) set -- MiB '<=' 40 ;; # A copy for each team takes over 200.
		failover.ticks.missed) set -- ticks '<=' 0 ;;
		failover.forecasts.lost) set -- % '<=' 0 ;;
		*) fail "unknown result $name" ;;
		esac
		row growth "$name" "$value" "$@"
		other=$(awk -v key="other.$name" '$1 == key { print $2 }' growth.out)
		[ -z "$other" ] || row growth "$name.other" "$other" "$1"
		[ "${other:-0}" = 0 ] ||
			row growth "$name.over_other" "$(ratio "$value" "$other")" x
	done <growth.out
}
