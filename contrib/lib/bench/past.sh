# What another policy would have decided of 1,000 targets, by the history of a day
# (tests/bench/past.py). DAYS=7 has all that a controller keeps. The bars are those of
# seven days, 5 minutes and 1 GiB, of which a day has its part.
group_past() {
	local days=${DAYS:-1}
	prepare regent regentd tests/bench/fill_past
	builddir=$build python3 "$top/tests/bench/past.py" "$days" >past.out ||
		fail "a replay failed"
	row past replay.seconds "$(median past.out seconds)" s '<=' \
		"$(awk -v days="$days" 'BEGIN { printf "%.0f", 300 * days / 7 }')"
	row past replay.processor "$(median past.out processor)" s
	row past replay.memory "$(median past.out memory)" MiB '<=' 1024
}

# Are the decisions of a day made again, though leaders were killed? Real processes live
# through it, with clocks that run SPEED (72) times as fast: twenty minutes
# (tests/bench/day.py). A disk would be as much slower for them, so their folders are in memory.
group_day() {
	local speed=${SPEED:-72}
	prepare regent regentd regent-agent tests/bench/haste.la
	TMPDIR=/dev/shm builddir=$build python3 "$top/tests/bench/day.py" 24.5 "$speed" \
		>day.out || fail "the day failed"
	row day clock.accelerated "$speed" x
	row day hours "$(median day.out hours)" h '>=' 24
	row day leaders.killed "$(median day.out kills)" times '>=' 24
	row day snapshots.each "$(median day.out snapshots)" times
	row day exact.decisions "$(median day.out decisions)" decisions
	row day exact.equal "$(median day.out equal_percent)" % '>=' 100
	row day history.missing "$(median day.out missing)" decisions '<=' 0
}
