# Benchmark group `containers`: autoscaling on a real Docker Engine and a real kubelet.
#
# It autoscales FastAPI, PHP-FPM, gunicorn and Tomcat, and a CPU-bound pod beside the real HPA. Five
# more services have lost, partial or late scrapes. It needs cgroup v1, and writes a table and a
# chart per service. CONTAINER_FLAGS selects parts, as in CONTAINER_FLAGS='--services php --phases
# steady step'.
#
# Each of its scripts in tests/bench/containers also runs alone:
#
#   builddir=build/bench tests/lib/py tests/bench/containers/bench_containers.py DIR
#
#   SCRIPT                    RUN IT AFTER A CHANGE OF
#   bench_containers.py       The rules that size a service, or the Docker plugin
#   bench_shared_control.py   Drift correction, or the meaning of `max`
#   bench_idle_pods.py        The choice of the pods that a scale-in removes
#   bench_drain.py            How the Docker plugin removes containers; it takes no DIR
#
# shellcheck shell=bash disable=SC2154 # contrib/bench sets the shared variables.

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
