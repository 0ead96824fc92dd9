# Benchmark groups `past`, `day`, `disk` and `plan`, which exercise the decision history and plans.
#
# shellcheck shell=bash disable=SC2154 # contrib/bench sets the shared variables.

# `past` backtests a policy over one day of history for 1,000 targets
# (tests/bench/cluster/bench_backtest.py). DAYS=7 covers a controller's full retention. The floors
# for seven days are 5 minutes, prorated per day, and 1 GiB. It then measures a team's plan among
# 1,000 targets with one day (bench_plan_backtest.py).
group_past() {
	local days=${DAYS:-1}
	prepare regent regentd tests/bench/cluster/generate_history
	builddir=$build python3 "$top/tests/bench/cluster/bench_backtest.py" "$days" >past.out ||
		fail "a replay failed"
	row past replay.seconds "$(median past.out seconds)" s '<=' \
		"$(awk -v days="$days" 'BEGIN { printf "%.0f", 300 * days / 7 }')"
	row past replay.processor "$(median past.out processor)" s
	row past replay.memory "$(median past.out memory)" MiB '<=' 1024
	builddir=$build python3 "$top/tests/bench/cluster/bench_plan_backtest.py" 1 >plan.out ||
		fail "a plan failed"
	row past plan.sizes.seconds "$(median plan.out sizes)" s '<=' 2
	row past plan.processor "$(median plan.out alone)" s '<=' 30
	row past plan.budget.processor "$(median plan.out budget)" s '<=' 30
}

# `day` is a soak test: it checks that 24 hours of decisions replay exactly although
# leaders were killed (tests/bench/cluster/soak_test.py). The processes' clocks run SPEED times as
# fast (default: 72), so it takes 20 minutes. Their data is on tmpfs, because a disk
# would appear slower by the same factor.
# Run it after a change of the decision history or of replay.
group_day() {
	local speed=${SPEED:-72}
	prepare regent regentd regent-agent tests/bench/cluster/clock_speedup.la
	TMPDIR=/dev/shm builddir=$build python3 "$top/tests/bench/cluster/soak_test.py" 24.5 \
		"$speed" >day.out || fail "the soak test failed"
	row day clock.accelerated "$speed" x
	row day hours "$(median day.out hours)" h '>=' 24
	row day leaders.killed "$(median day.out kills)" times '>=' 24
	row day snapshots.each "$(median day.out snapshots)" times
	row day exact.decisions "$(median day.out decisions)" decisions
	row day exact.equal "$(median day.out equal_percent)" % '>=' 100
	row day history.missing "$(median day.out missing)" decisions '<=' 0
}

# `disk` measures a controller's writes and the growth of its files for MINUTES (default:
# 50; tests/bench/cluster/bench_disk.py), and then those of OTHER_REGENTD if that is set.
# Run it after a change of what a controller writes to disk.
group_disk() {
	local other name value
	prepare regent regentd regent-agent tests/bench/cluster/clock_speedup.la
	for other in "" ${OTHER_REGENTD:+"$OTHER_REGENTD"}; do
		TMPDIR=/var/tmp builddir=$build python3 "$top/tests/bench/cluster/bench_disk.py" \
			"${MINUTES:-50}" "$other" >disk.out || fail "bench_disk.py failed"
		while read -r name value; do
			row disk "${other:+other.}$name" "$value" MiB/day
		done <disk.out
	done
}

# `plan` compares the planned sizes of CHANGES random changes (default: 200) with those one tick
# after the apply (tests/bench/cluster/bench_plan.py). SEED selects the changes.
group_plan() {
	prepare regent regentd regent-agent
	builddir=$build "$top/tests/lib/py" "$top/tests/bench/cluster/bench_plan.py" "${SEED:-1}" \
		"${CHANGES:-200}" >plan.out || fail "bench_plan.py failed"
	row plan changes "$(median plan.out changes)" changes
	row plan changes.resizing "$(median plan.out resizing)" changes
	row plan changes.resizing.equal "$(median plan.out equal_resizing)" changes
	row plan verdicts.equal "$(median plan.out equal_verdicts)" changes
	row plan sizes.equal "$(median plan.out equal_percent)" % '>=' 95
}
