# Benchmark group `live`, which autoscales real processes behind HAProxy through a load
# ramp (tests/bench/bench_live.py). Its ROUNDS runs are concurrent, because they mostly
# wait, and take about 12 minutes. LIVE_FLAGS is passed on, as in
# LIVE_FLAGS='--bundle DIR' to measure another policy than the built-in one.
group_live() {
	local peers=${PEERS:-$top/build/peers} vegeta run pid
	peers=$(realpath -m "$peers")
	PATH=$PATH:/usr/sbin
	command -v haproxy >/dev/null || install haproxy
	command -v prometheus >/dev/null || install prometheus
	PEERS=$peers "$top/contrib/peers" vegeta || fail "cannot install vegeta"
	vegeta=("$peers"/vegeta-*)
	prepare regent regentd regent-agent
	trap stop_all EXIT
	for run in $(seq "$rounds"); do
		# shellcheck disable=SC2086 # LIVE_FLAGS is a list of words.
		builddir=$build python3 "$top/tests/bench/bench_live.py" --vegeta "${vegeta[-1]}" \
			${LIVE_FLAGS:-} >"live.$run.out" 2>"live.$run.timeline" &
		started+=($!)
		sleep 3 # Each ramp starts at another time between two ticks.
	done
	run=0
	for pid in "${started[@]}"; do
		run=$((run + 1))
		wait "$pid" || fail "run $run failed: $(tail -n 5 "live.$run.timeline")"
		log "timeline of run $run, in seconds since the start of the ramp"
		cat "live.$run.timeline" >&2
		row live "$run.errors" "$(median "live.$run.out" errors)" % '<=' 2
		row live "$run.small_after" "$(median "live.$run.out" small_after)" s '<=' 420
		row live "$run.requests" "$(median "live.$run.out" requests)" requests
		row live "$run.errors_at_low_load" "$(median "live.$run.out" other_errors)" requests
		row live "$run.before" "$(median "live.$run.out" before)" replicas
		row live "$run.peak" "$(median "live.$run.out" peak)" replicas
	done
	started=()
	stop_all
}
