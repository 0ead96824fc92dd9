# A thousand seeded scenarios of circuits, and the time to open.
decisions_circuits() {
	prepare tests/bench/bench_circuits
	tests/bench/bench_circuits "$top/policies" >circuits.out ||
		fail "the scenarios failed"
	say "$(head -n 1 circuits.out)"
	row decisions circuits.opened "$(median circuits.out opened_percent)" % \
		'>=' 95
	row decisions circuits.thin_opened "$(median circuits.out thin_opened)" \
		scenarios '<=' 0
	row decisions circuits.thin_silent \
		"$(median circuits.out thin_without_saying_so)" scenarios '<=' 0
	row decisions circuits.false_opens "$(median circuits.out false_opens)" \
		opens '<=' 0
	row decisions circuits.sick_opens "$(median circuits.out sick_opens)" \
		opens '<=' 0
	row decisions circuits.timed_opened \
		"$(median circuits.out timed_opened_percent)" % '>=' 100
	row decisions circuits.slowest "$(median circuits.out slowest_s)" s '<=' 12
}

# Histories of a fleet in which any of three controllers may decide next, beside
# the same ones in which one decides all the time.
decisions_leaders() {
	local seeds=200 same=100
	prepare tests/unit/decision/pipeline/test_leader_changes
	LOOP_SEEDS=$seeds tests/unit/decision/pipeline/test_leader_changes >loop.out 2>&1 || {
		say "$(grep -m 1 'leaders disagree' loop.out)"
		same=0
	}
	row decisions leaders.same "$same" "% of $seeds seeds" '>=' 100
}

# held PROGRAM TEST: 0 where that test of properties held, else 1.
held() {
	"$1" >held.log 2>&1 # no pipe: grep would end it early, which fails it
	grep -q "OK \] $2" held.log && echo 0 || echo 1
}

# What must never happen, over 10,000 histories and with a thousand agents.
decisions_histories() {
	local program=tests/unit/decision/breaker/test_half_open
	prepare $program
	row decisions half_open.beyond_permits "$(held $program \
		a_thousand_agents_admit_no_more_than_there_are_permits)" \
		'of 1000 agents' '<=' 0
	row decisions half_open.dead_locks \
		"$(held $program no_history_ends_in_a_dead_lock)" \
		'of 10000 histories' '<=' 0
}

# What a tick costs without the policy, and a fleet at rest: as times, and in
# calibration loops (tests/bench/calibrate.h). On a busy machine target_guards was
# 0.7 to 1.1 of these while its time went from 6 to 15 us; idle_10000 2,700 to 4,200.
decisions_ticks() {
	measure_ticks
	row decisions target_guards "$(median pipeline.regent target_guards)" us
	row decisions target_guards.loops \
		"$(median pipeline.regent target_guards.loops)" loops '<=' 1.5
	row decisions idle_10000 "$(median pipeline.regent idle_10000)" ms
	row decisions idle_10000.loops \
		"$(median pipeline.regent idle_10000.loops)" loops '<=' 6000
}
