# Benchmark group `cluster`: how a three-member cluster with TLS handles failover
# and load (tests/bench/cluster/bench_cluster.py). Each part starts its own cluster. KILLS
# (default: 50) and TARGETS (19,900) set the scale. bench_slow_disks.py adds failovers on slow and
# stalled disks, beside etcd.
#
# shellcheck shell=bash disable=SC2154 # contrib/bench sets the shared variables.

# cluster_row NAME UNIT [OPERATOR FLOOR [GOAL]]
cluster_row() {
	row cluster "$1" "$(median cluster.out "$1")" "${@:2}"
}

group_cluster() {
	local part
	prepare regent regentd regent-agent tests/chaos/disk_faults.la
	command -v etcd >/dev/null || install etcd-server
	: >cluster.out
	for part in failover join memory handshakes viewers; do
		log "cluster: $part"
		builddir=$build python3 "$top/tests/bench/cluster/bench_cluster.py" "$part" \
			>>cluster.out || fail "$part failed"
	done
	log "cluster: slow disks"
	builddir=$build python3 "$top/tests/bench/cluster/bench_slow_disks.py" >>cluster.out ||
		fail "slow disks failed"
	cluster_row failover.p50 s
	cluster_row failover.max s '<=' 5 3
	cluster_row failover.lost writes '<=' 0
	cluster_row slow_failover s
	cluster_row slow_failover.etcd s
	row cluster slow_failover.over_etcd "$(ratio "$(median cluster.out slow_failover)" \
		"$(median cluster.out slow_failover.etcd)")" x '<=' 2
	cluster_row stalled_leader s '<=' 3
	cluster_row stalled_leader.etcd s
	cluster_row join.new s '<=' 3
	cluster_row join.command s '<=' 0.25
	cluster_row memory.targets MiB '<=' 250
	cluster_row memory.paused MiB '<=' 32
	cluster_row memory.after MiB
	cluster_row handshakes.core cores '<=' 0.85 0.6
	cluster_row handshakes.p50 ms
	cluster_row handshakes.p99 ms '<=' 50
	cluster_row viewers.core cores '<=' 0.05
}
