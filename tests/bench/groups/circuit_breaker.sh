# Part of the benchmark group `decisions`: accuracy of the circuit breaker, its
# invariants, and the cost of a tick.
#
# Runs 1,000 seeded scenarios and measures false opens and the time to open.
#
# shellcheck shell=bash disable=SC2154 # contrib/bench sets the shared variables.

decisions_circuits() {
	prepare tests/bench/circuits/bench_breaker_accuracy
	tests/bench/circuits/bench_breaker_accuracy "$top/policies" >circuits.out ||
		fail "the scenarios failed"
	log "$(head -n 1 circuits.out)"
	row decisions circuits.opened "$(median circuits.out opened_percent)" % \
		'>=' 95
	row decisions circuits.low_volume_opened "$(median circuits.out low_volume_opened)" \
		scenarios '<=' 0
	row decisions circuits.low_volume_unreported \
		"$(median circuits.out low_volume_unreported)" scenarios '<=' 0
	row decisions circuits.false_opens "$(median circuits.out false_opens)" \
		opens '<=' 0
	row decisions circuits.outlier_opens "$(median circuits.out outlier_opens)" \
		opens '<=' 0
	row decisions circuits.timed_opened \
		"$(median circuits.out timed_opened_percent)" % '>=' 100
	row decisions circuits.slowest "$(median circuits.out slowest_s)" s '<=' 12
}

# Checks that decisions do not depend on leader changes: histories in which any of
# three controllers may decide next must equal those with a fixed leader.
decisions_leaders() {
	local seeds=200 same=100
	prepare tests/unit/decision/pipeline/test_leader_changes
	LOOP_SEEDS=$seeds tests/unit/decision/pipeline/test_leader_changes >loop.out 2>&1 || {
		log "$(grep -m 1 'leaders disagree' loop.out)"
		same=0
	}
	row decisions leaders.same "$same" "% of $seeds seeds" '>=' 100
}

# violations PROGRAM TEST: prints 0 if the property test passes, otherwise 1.
violations() {
	"$1" >property.log 2>&1 # In a pipe, grep -q would kill it with SIGPIPE.
	grep -q "OK \] $2" property.log && echo 0 || echo 1
}

# Checks the half-open invariants over 10,000 histories and with 1,000 agents.
decisions_histories() {
	local program=tests/unit/decision/breaker/test_half_open
	prepare $program
	row decisions half_open.beyond_permits "$(violations $program \
		a_thousand_agents_admit_no_more_than_there_are_permits)" \
		'of 1000 agents' '<=' 0
	row decisions half_open.dead_locks \
		"$(violations $program no_history_deadlocks)" \
		'of 10000 histories' '<=' 0
}

# Measures a tick without its policy, and an idle fleet, in time and in calibration
# loops (tests/bench/common/calibration_loop.h), which vary far less than the time on a busy
# machine. The slowest processor that was tried needs 1.5 loops for target_guards and 8,200 for
# idle_10000. The latter is 48 ms in each tick of 10 s, or half a percent of a core.
decisions_ticks() {
	measure_ticks
	row decisions target_guards "$(median pipeline.regent target_guards)" us
	row decisions target_guards.loops \
		"$(median pipeline.regent target_guards.loops)" loops '<=' 1.7
	row decisions idle_10000 "$(median pipeline.regent idle_10000)" ms
	row decisions idle_10000.loops \
		"$(median pipeline.regent idle_10000.loops)" loops '<=' 10000 6000
}
