# Benchmark group `surge`: a sudden load on real containers and pods behind HAProxy.
#
# shellcheck shell=bash disable=SC2154 # contrib/bench sets the shared variables.

# surge_rows NAME [FLAG...]: runs bench_surge.py, with its results in $build/NAME.
surge_rows() {
	local output=$build/$1 fields
	rm -rf "$output"
	log "the progress log, the series and the decisions will be in $output"
	builddir=$build python3 "$top/tests/bench/containers/bench_surge.py" "$output" \
		--seed "${SEED:-1}" --rounds "$rounds" "${@:2}" >surge.out 2>surge.log ||
		fail "bench_surge.py failed: $(tail -n 5 surge.log)"
	while read -r -a fields; do
		row surge "${fields[@]}"
	done <surge.out
}

# SURGE_FLAGS selects parts, as in SURGE_FLAGS='--parts step5 burst'. Without it, only the first
# half hour needs an idle machine.
group_surge() {
	prepare regent regentd regent-agent
	install haproxy uwsgi-core uwsgi-plugin-python3
	"$top/contrib/peers" docker docker_engine kubernetes kubelet >&2 ||
		fail "cannot install the peers"
	# shellcheck disable=SC2086 # SURGE_FLAGS is a list of words.
	surge_rows surge ${SURGE_FLAGS:-}
	[ -n "${SURGE_FLAGS:-}" ] || surge_rows surge-steady --parts steady removals --rounds 1
}
