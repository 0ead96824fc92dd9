# The group `workers`: RQ and Celery through bursts of one-minute jobs, and modeled Kafka
# groups in steady traffic, for about 16 minutes.
#
# Run it after a change of the pools of workers, or of the targets that `regent init` writes for
# queues.
#
# shellcheck shell=bash disable=SC2154 # contrib/bench sets the shared variables.

group_workers() {
	local fields
	prepare regent regentd regent-agent pool-hook
	"$top/contrib/peers" queue_workers celery_exporter || fail "cannot install the peers"
	trap stop_all EXIT
	builddir=$build python3 "$top/tests/bench/scaling/bench_kafka.py" >kafka.out 2>kafka.log &
	started+=($!)
	builddir=$build python3 "$top/tests/bench/scaling/bench_workers.py" >workers.out \
		2>workers.log || fail "bench_workers.py failed: $(tail -n 5 workers.log)"
	wait "${started[0]}" || fail "bench_kafka.py failed: $(tail -n 5 kafka.log)"
	stop_all
	while read -r -a fields; do
		row workers "${fields[@]}"
	done < <(cat workers.out kafka.out)
}
