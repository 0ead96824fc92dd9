# Benchmark group `live`, whose three parts run real processes in real time.
#
# Run it after a change of the guards, the breaker or the library's policies.
#
# shellcheck shell=bash disable=SC2154 # contrib/bench sets the shared variables.

group_live() {
	group_live_scaling
	group_live_breakers
	group_live_clients
}

# live_rows SCRIPT ARGUMENT...: runs a script of tests/bench that prints the arguments of
# `row`.
live_rows() {
	local name=${1##*/} fields
	log "running $name; its log is $build/$name.log"
	builddir=$build python3 "$top/tests/bench/$1.py" "${@:2}" \
		>"$name.out" 2>"$name.log" || fail "$name failed: $(tail -n 5 "$name.log")"
	while read -r -a fields; do
		row live "${fields[@]}"
	done <"$name.out"
}

# Compares circuit breakers in concurrent runs, for about 12 minutes. BREAKER_FLAGS is
# passed on, as in BREAKER_FLAGS='--scenario hang --duration 30'.
group_live_breakers() {
	prepare regent regentd regent-agent
	prepare_go caller
	prepare_go dependency
	# shellcheck disable=SC2086 # BREAKER_FLAGS is a list of words.
	live_rows circuits/bench_breakers --rounds "${ROUNDS:-3}" --no-compile --timeline 5 \
		${BREAKER_FLAGS:-}
}

# Measures the retry budget of the client libraries and of Envoy, and the overhead of the
# libraries. CLIENT_FLAGS is passed on, as in CLIENT_FLAGS='--languages go'.
group_live_clients() {
	prepare regent regentd regent-agent
	require go
	"$top/contrib/peers" envoy python_client node_client java_client ||
		fail "cannot install the peers"
	# shellcheck disable=SC2086 # CLIENT_FLAGS is a list of words.
	live_rows circuits/bench_clients --rounds "${ROUNDS:-5}" ${CLIENT_FLAGS:-}
}

# Also run this group after a change of process pools, or of the targets that `regent init` writes.
# STOCK_FLAGS selects cases, as in STOCK_FLAGS='--only gunicorn-step --scrape-proxy'.
# LIVE_FLAGS='--bundle DIR' gives the ramp another policy than the built-in one.
group_live_scaling() {
	PATH=$PATH:/usr/sbin
	install haproxy
	"$top/contrib/peers" gunicorn || fail "cannot install the peers"
	prepare regent regentd regent-agent
	live_ramp
	live_stock_servers
}

# Autoscales gunicorn and aiohttp with the targets that `regent init` writes, for about 17
# minutes.
live_stock_servers() {
	log "the timelines will be in $build/stock-servers"
	# shellcheck disable=SC2086 # STOCK_FLAGS is a list of words.
	live_rows scaling/bench_stock_servers --seed "${SEED:-1}" ${STOCK_FLAGS:-}
}

# Autoscales real processes behind HAProxy through a load ramp
# (tests/bench/scaling/bench_live.py). Its ROUNDS runs are concurrent, because they mostly
# wait, and take about 12 minutes.
live_ramp() {
	local vegeta run pid
	"$top/contrib/peers" vegeta || fail "cannot install vegeta"
	vegeta=$(peer_path vegeta)
	trap stop_all EXIT
	for run in $(seq "$rounds"); do
		# shellcheck disable=SC2086 # LIVE_FLAGS is a list of words.
		builddir=$build python3 "$top/tests/bench/scaling/bench_live.py" --vegeta \
			"$vegeta" ${LIVE_FLAGS:-} >"live.$run.out" 2>"live.$run.timeline" &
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
