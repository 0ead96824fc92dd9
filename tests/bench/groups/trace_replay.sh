# Part of the benchmark group `decisions`: runs `regent policy simulate --trace` with a policy that
# is written to change the size rarely. It must keep the SLO and reverse less often than an HPA
# that is tuned in hindsight. TRACES is the folder of the recordings, which tests/bench/traces.md
# describes.
#
# shellcheck shell=bash disable=SC2154 # contrib/bench sets the shared variables.

decisions_replay() {
	local name over_hpa violating reversals peer most
	has_traces TRACES "the trace replay" || return 0
	prepare regent
	mkdir -p replay
	for name in boutique-frontend boutique-recommendation mongo-server worldcup98-opening; do
		cut -d , -f 1,2 "$TRACES/$name.csv" >"replay/$name.csv" || fail "cannot read $name"
	done
	STARTUP=30s traces_run replay --warm-up 0s "$top/tests/bench/scaling/trace_policy" >replay.out
	while read -r name over_hpa _ violating reversals peer; do
		row decisions "$name.reversals" "$reversals" per-day '<=' "$peer"
		row decisions "$name.violating" "$violating" % '<=' 1
		[ "$name" = mongo-server ] && most=1.5 || most=1.2
		row decisions "$name.cost_over_hpa" "$over_hpa" x '<=' "$most"
	done <replay.out
}
