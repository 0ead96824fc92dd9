# Benchmark groups `surge`, `ingress-surge` and `cpu-surge`: a sudden load on real containers and
# pods, behind HAProxy, behind a cluster's Envoy pods, or with only a goal for CPU. They need root and
# an idle machine, and keep each twin's calls per second and decisions.
#
# shellcheck shell=bash disable=SC2154 # contrib/bench sets the shared variables.

# surge_rows GROUP NAME [FLAG...]: runs the group's script, with its results in $build/NAME.
surge_rows() {
	local script=bench_${1//-/_}.py output=$build/$2 fields
	rm -rf "$output"
	log "the progress log, the series and the decisions will be in $output"
	builddir=$build python3 "$top/tests/bench/containers/$script" "$output" \
		--seed "${SEED:-1}" --rounds "$rounds" "${@:3}" >surge.out 2>surge.log ||
		fail "$script failed: $(tail -n 5 surge.log)"
	while read -r -a fields; do
		row "$1" "${fields[@]}"
	done <surge.out
}

# SURGE_FLAGS selects parts, as in SURGE_FLAGS='--parts step5.regent burst'. Without it, only the
# first half hour needs an idle machine.
#
# Twins under the HPA get the same calls. Further parts add retries, failing dependencies and
# stalls. Run it after a change of the reaction to a sudden load, or of HAProxy's queue.
group_surge() {
	prepare regent regentd regent-agent
	install haproxy uwsgi-core uwsgi-plugin-python3
	"$top/contrib/peers" docker docker_engine kubernetes kubelet >&2 ||
		fail "cannot install the peers"
	# shellcheck disable=SC2086 # SURGE_FLAGS is a list of words.
	surge_rows surge surge ${SURGE_FLAGS:-}
	[ -n "${SURGE_FLAGS:-}" ] || surge_rows surge surge-steady --parts steady removals --rounds 1
}

# One of the two Envoy pods is replaced during the step. Run it after a change of how the chart's
# agent counts calls at an ingress.
group_ingress_surge() {
	prepare regent regentd regent-agent
	install uwsgi-core uwsgi-plugin-python3
	"$top/contrib/peers" docker docker_engine kubernetes kubelet coredns envoy >&2 ||
		fail "cannot install the peers"
	surge_rows ingress-surge ingress-surge
}

# Only the steps run in every round. CPU_SURGE_FLAGS selects parts instead, as in
# CPU_SURGE_FLAGS='--parts step5' for the manual's figures and chart.
#
# Further parts add bursts, jobs, a cold deployment and a flood. It needs cgroup v1 and most of two
# cores. Run it after a change of the node agents' counters, or of their way to the policy.
# `ROUNDS=1 CPU_SURGE_FLAGS='--parts step5.regent --limit 120'` gives a quick look.
group_cpu_surge() {
	prepare regent regentd regent-agent
	install uwsgi-core uwsgi-plugin-python3
	"$top/contrib/peers" docker docker_engine kubernetes kubelet coredns metrics_server >&2 ||
		fail "cannot install the peers"
	if [ -n "${CPU_SURGE_FLAGS:-}" ]; then
		# shellcheck disable=SC2086 # CPU_SURGE_FLAGS is a list of words.
		surge_rows cpu-surge cpu-surge $CPU_SURGE_FLAGS
		return
	fi
	surge_rows cpu-surge cpu-surge-steps --parts step5 step30
	surge_rows cpu-surge cpu-surge-others --rounds 1 \
		--parts job download cold garbage neighbor loop flood headroom bursts
}
