# Benchmark group `rollouts`: plays mutated policies through default rollouts on a simulated
# fleet (tests/bench/rollouts/bench_rollouts.py). SEED selects the fleet and the versions.
#
# Run it after a change of the rollout analysis, and publish a seed that you did not tune on.
# `--only NAME` of that script repeats one version.
#
# shellcheck shell=bash disable=SC2154 # contrib/bench sets the shared variables.

group_rollouts() {
	local name unit operator floor goal
	prepare tests/bench/rollouts/player
	python3 "$top/tests/bench/rollouts/bench_rollouts.py" tests/bench/rollouts/player \
		--seed "${SEED:-3}" >rollouts.out || fail "the simulation failed"
	while read -r name unit operator floor goal; do
		row rollouts "$name" "$(median rollouts.out "$name")" "$unit" \
			${operator:+"$operator" "$floor" "$goal"}
	done <<-END
		harmful versions >= 140 200
		harmful.caught % >= 93 98
		harmless versions >= 170 200
		harmless.failed % <= 2
		harmless.promoted % >= 94
		benign_mistakes versions
		benign_mistakes.failed %
		benign_mistakes.promoted %
		between versions
		between.promoted %
		default.harmed canaries
		default.never canaries <= 0
		default.median s
		default.max s <= 60
		approved.harmed canaries
		approved.late canaries
		approved.never canaries <= 0
		approved.median s
		approved.max s <= 60
	END
}
