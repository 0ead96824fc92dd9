# Benchmark group `growth`: the cost of many agents and objects (tests/bench/cluster/bench_growth.py).
#
# GROWTH holds options of that script, such as `--only quiet --seconds 60` or `--write-guide`.
# OTHER_BUILD is the absolute path of another build, which is then measured in the same run. It
# needs regent, regentd, regent-agent and tests/bench/cluster/agent_load_generator.

group_growth() {
	local name unit threshold value other
	prepare regent regentd regent-agent tests/bench/cluster/agent_load_generator \
		tests/bench/cluster/clock_speedup.la
	# shellcheck disable=SC2086
	TMPDIR=/var/tmp builddir=$build python3 "$top/tests/bench/cluster/bench_growth.py" ${GROWTH:-} \
		${OTHER_BUILD:+--other-build "$OTHER_BUILD"} >growth.out ||
		fail "bench_growth.py failed; its results so far are in $build/growth.out"
	while read -r name value; do
		case $name in
		other.*) continue ;;
		*.count) unit=agents threshold= ;;
		*.delivered) unit=% threshold='>= 90' ;; # Otherwise the host was overloaded.
		agents.*.cpu | largest.*.cpu) unit=ms/s threshold='<= 0.12' ;;
		agents.*.memory | largest.*.memory) unit=KiB threshold= ;;
		extrapolated.return) unit=s threshold= ;;
		*.return) unit=s threshold='<= 60' ;;
		quiet.leader.cpu) unit=cores threshold='<= 0.012' ;;
		*.cpu | *.cores) unit=cores threshold= ;;
		targets.leader.memory) unit=KB threshold='<= 19' ;;
		targets.agent.memory) unit=MiB threshold= ;;
		targets.agent.writes) unit=MB/day threshold='<= 50' ;;
		failover.ticks.missed) unit=ticks threshold='<= 0' ;;
		failover.forecasts.lost) unit=% threshold='<= 0' ;;
		*) fail "unknown result $name" ;;
		esac
		# shellcheck disable=SC2086
		row growth "$name" "$value" $unit $threshold
		other=$(awk -v key="other.$name" '$1 == key { print $2 }' growth.out)
		[ -z "$other" ] || row growth "$name.other" "$other" $unit
		[ "${other:-0}" = 0 ] ||
			row growth "$name.over_other" "$(ratio "$value" "$other")" x
	done <growth.out
}
