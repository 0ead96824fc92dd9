# Benchmark group `call-graph`: a sudden load and a slow leaf, on five real services that call one
# another. CALL_GRAPH_FLAGS selects parts, as in
# CALL_GRAPH_FLAGS='--events step --controllers regent'.
#
# Run it after a change of what passes along `depends_on`. It needs an idle machine, and keeps each
# trial's decisions and reports.
#
# shellcheck shell=bash disable=SC2154 # contrib/bench sets the shared variables.

group_call_graph() {
	local output=$build/call-graph fields
	prepare regent regentd regent-agent pool-hook tests/bench/harm/bench_graph
	log "the same services in the model:"
	python3 "$top/tests/bench/harm/shop_table.py" "$build" "${SEED:-59}" >&2 ||
		fail "shop_table.py failed"
	install haproxy iproute2 tini
	"$top/contrib/peers" gunicorn || fail "cannot install the peers"
	rm -rf "$output"
	log "the table, the decisions and Regent's reports will be in $output"
	# shellcheck disable=SC2086 # CALL_GRAPH_FLAGS is a list of words.
	builddir=$build python3 "$top/tests/bench/call_graph/bench_call_graph.py" "$output" \
		--seed "${SEED:-1}" --rounds "$rounds" ${CALL_GRAPH_FLAGS:-} >&2 ||
		fail "bench_call_graph.py failed"
	while read -r -a fields; do
		row call-graph "${fields[@]}"
	done <"$output/rows"
}
