# Benchmark group `containers`: autoscaling on a real Docker Engine and a real kubelet.
#
# shellcheck shell=bash disable=SC2154 # contrib/bench sets the shared variables.

# CONTAINER_FLAGS is passed on, as in CONTAINER_FLAGS='--services php --phases steady step'.
# tests/bench/containers/bench_drain.py then counts the calls that 100 removals lose.
group_containers() {
	local output=$build/containers fields
	prepare regent regentd regent-agent
	"$top/contrib/peers" containers || fail "cannot install the peers"
	rm -rf "$output"
	log "the progress log, the table and the charts will be in $output"
	# shellcheck disable=SC2086 # CONTAINER_FLAGS is a list of words.
	builddir=$build python3 "$top/tests/bench/containers/bench_containers.py" "$output" \
		--seed "${SEED:-1}" ${CONTAINER_FLAGS:-} >containers.out 2>containers.log ||
		fail "bench_containers.py failed: $(tail -n 5 containers.log)"
	builddir=$build python3 "$top/tests/bench/containers/bench_idle_pods.py" "$output/idle-pods" \
		--seed "${SEED:-1}" >>containers.out 2>containers.log ||
		fail "bench_idle_pods.py failed: $(tail -n 5 containers.log)"
	builddir=$build python3 "$top/tests/bench/containers/bench_shared_control.py" \
		"$output/shared-control" >>containers.out 2>containers.log ||
		fail "bench_shared_control.py failed: $(tail -n 5 containers.log)"
	python3 "$top/tests/bench/containers/bench_drain.py" >>containers.out 2>drain.log ||
		fail "bench_drain.py failed: $(tail -n 5 drain.log)"
	while read -r -a fields; do
		row containers "${fields[@]}"
	done <containers.out
}
