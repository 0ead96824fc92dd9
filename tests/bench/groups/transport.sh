# Benchmark groups `transport` and `soak`, which exercise the agent port with mutual TLS.
# Run both after a change of the agent transport.
#
# `transport` (tests/bench/cluster/bench_cluster.py) measures the latency from a commit to AGENTS
# agents (default: 200), the memory of LOAD_AGENTS agents (1,000), and the reconnection of as many
# of those as use 60% of the machine at ten writes per second. It also connects STORM_CLIENTS
# light clients (5,000) to one controller at once.
# BASELINE is the absolute path of another build, which then runs alternately.
#
# shellcheck shell=bash disable=SC2154 # contrib/bench sets the shared variables.
# shellcheck disable=SC2015 # `A && B || fail` is meant to fail if either command does.

# transport_row NAME UNIT [OPERATOR FLOOR [GOAL]]
transport_row() {
	row transport "$1" "$(median transport.out "$1")" "${@:2}"
	[ -z "${BASELINE:-}" ] || row transport "$1.baseline" "$(median baseline.out "$1")" "$2"
}

group_transport() {
	local part script=$top/tests/bench/cluster/bench_cluster.py
	prepare regent regentd regent-agent tests/bench/cluster/agent_load_generator
	: >transport.out
	: >baseline.out
	for part in $(yes enforced | head -n "$rounds") reconnect storm agent_memory; do
		log "transport: $part"
		builddir=$build python3 "$script" "$part" >>transport.out || fail "$part failed"
		[ -z "${BASELINE:-}" ] || builddir=$BASELINE python3 "$script" "$part" \
			>>baseline.out || fail "$part failed in $BASELINE"
	done
	transport_row enforced.p50 ms
	transport_row enforced.p99 ms '<=' 400 50
	transport_row applied.p50 ms
	transport_row applied.p99 ms
	[ -z "${BASELINE:-}" ] || row transport applied.p99.over_baseline "$(ratio \
		"$(median transport.out applied.p99)" "$(median baseline.out applied.p99)")" x '<=' 3
	transport_row reconnect.agents agents
	transport_row reconnect.cpu %
	transport_row reconnect.all s '<=' 90 60
	transport_row reconnect.command s '<=' 1
	transport_row storm.locked_out clients '<=' 0
	transport_row storm.handshakes x '<=' 1.5
	transport_row storm.attempts x
	transport_row storm.all s
	transport_row storm.cpu s
	transport_row agent.memory KiB '<=' 240 200
	transport_row agent.memory.single KiB '<=' 240 200
}

# `soak` (tests/bench/cluster/soak_transport.py) runs for MINUTES (default: 62). One controller and
# one agent are built with AddressSanitizer, in BUILD/asan.
group_soak() {
	local name
	prepare regent regentd regent-agent
	log "building with AddressSanitizer"
	mkdir -p asan && (cd asan && "$top/configure" -q --enable-asan CFLAGS='-O1 -g' &&
		make -j"$(nproc)" regentd regent-agent) >asan.log 2>&1 ||
		fail "the sanitizer build failed; see $build/asan.log"
	builddir=$build python3 "$top/tests/bench/cluster/soak_transport.py" "${MINUTES:-62}" \
		"$build/asan" >soak.out || fail "the soak test failed"
	for name in connections failovers rotations; do
		row soak $name "$(median soak.out $name)" times
	done
	row soak descriptors.leaked "$(median soak.out descriptors.leaked)" descriptors '<=' 0
	row soak memory.growth "$(median soak.out memory.growth)" MiB '<=' 2
}
