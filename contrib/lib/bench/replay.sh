# Recorded traces through the pipeline, beside a Kubernetes HPA on the same
# plant: fewer changes of direction at no more cost and no less service.
# TRACES names the folder of the recordings (default: the sibling
# ../shared/traces where present).
TRACES=${TRACES:-$top/../shared/traces}
REPLAYED=(boutique-frontend boutique-recommendation mongo-server
	worldcup98-opening)

# What version 0.1.0 did at first, reversals, minutes short and replica-hours: no
# later change may make it worse.
declare -A REPLAYED_ONCE=(
	[boutique-frontend]='0 0.00 161.20'
	[boutique-recommendation]='0 0.00 161.20'
	[mongo-server]='15 2.50 416.42'
	[worldcup98-opening]='7 0.00 508.94'
)

# replayed TRACE SCALER KEY: a figure of that line.
replayed() {
	awk -v trace="$1" -v scaler="$2" -v key="$3" '
		$1 == trace && $2 == scaler {
			for (i = 3; i < NF; i += 2) if ($i == key) print $(i + 1)
		}' replay.out
}

times() { awk -v a="$1" -v b="$2" 'BEGIN { printf "%.3f", a * b }'; }

# the_lower A B
the_lower() { awk -v a="$1" -v b="$2" 'BEGIN { print a + 0 < b + 0 ? a : b }'; }

decisions_replay() {
	local trace once sum=0 hpa=0 reversals peer
	[ -d "$TRACES" ] || {
		say "no traces: TRACES is not set and ../shared/traces is not there"
		return
	}
	prepare tests/bench/bench_replay
	tests/bench/bench_replay "$top/policies" "$top/tests/bench/replay.json" \
		$(printf "$TRACES/%s.csv " "${REPLAYED[@]}") >replay.out || fail "a replay failed"
	for trace in "${REPLAYED[@]}"; do
		reversals=$(replayed "$trace" regent reversals)
		peer=$(replayed "$trace" hpa_300 reversals)
		sum=$((sum + reversals)) hpa=$((hpa + peer))
		read -ra once <<<"${REPLAYED_ONCE[$trace]}"
		row decisions "$trace.reversals" "$reversals" changes '<=' \
			"$(the_lower "$(times "$peer" 0.5)" "${once[0]}")"
		row decisions "$trace.short" "$(replayed "$trace" regent short_min)" \
			min '<=' "$(the_lower "$(replayed "$trace" hpa_300 \
				short_min)" "${once[1]}")"
		row decisions "$trace.cost" \
			"$(replayed "$trace" regent replica_hours)" replica-h '<=' \
			"$(the_lower "$(times "$(replayed "$trace" hpa_300 \
				replica_hours)" 1.1)" "${once[2]}")"
	done
	row decisions reversals "$sum" changes '<=' "$(times "$hpa" 0.2)"
	for trace in boutique-frontend boutique-recommendation; do
		row decisions "$trace.outage_scale_ins.hpa" \
			"$(replayed "$trace" hpa_60 outage_ins)" events
		row decisions "$trace.outage_scale_ins" \
			"$(replayed "$trace" regent_60 outage_ins)" events '<=' 0
	done
}
