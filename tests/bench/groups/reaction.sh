# The group `reaction`: the time from an outage or a doubled load to Regent's action.
#
# shellcheck shell=bash disable=SC2154 # contrib/bench sets the shared variables.

group_reaction() {
	local name
	prepare regent regentd regent-agent
	python3 "$top/tests/bench/scaling/bench_reaction.py" --build "$build" >reaction.out ||
		fail "bench_reaction.py failed"
	row reaction circuit.p50 "$(median reaction.out circuit.p50)" s '<=' 0.4
	row reaction gauge.p50 "$(median reaction.out gauge.p50)" s '<=' 3.5 3
	row reaction rate.p50 "$(median reaction.out rate.p50)" s '<=' 4
	for name in circuit.max gauge.max rate.max; do
		row reaction $name "$(median reaction.out $name)" s
	done
}
