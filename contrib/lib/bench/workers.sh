# The group `workers`: RQ and Celery through bursts of one-minute jobs, for about 11 minutes.
#
# shellcheck shell=bash disable=SC2154 # contrib/bench sets the shared variables.

group_workers() {
	local fields
	prepare regent regentd regent-agent pool-hook
	"$top/contrib/peers" queue_workers celery_exporter || fail "cannot install the peers"
	builddir=$build python3 "$top/tests/bench/scaling/bench_workers.py" >workers.out \
		2>workers.log || fail "bench_workers.py failed: $(tail -n 5 workers.log)"
	while read -r -a fields; do
		row workers "${fields[@]}"
	done <workers.out
}
