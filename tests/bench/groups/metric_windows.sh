# Benchmark group `signal`: the cost of a controller's metric windows and of metric
# ingestion, for the fleet that tests/bench/metrics/bench_metric_windows.c describes. It
# measures CPU time, so other load on the machine does not count.
#
# shellcheck shell=bash disable=SC2154 # contrib/bench sets the shared variables.

decisions_signal() {
	local name mode
	prepare tests/bench/metrics/bench_metric_windows tests/bench/metrics/bench_metric_receivers
	: >signal.regent
	: >signal.senders
	for mode in read ingest memory; do
		for _ in $(seq "$rounds"); do
			tests/bench/metrics/bench_metric_windows $mode >>signal.regent ||
				fail "bench_metric_windows $mode failed"
			[ $mode != memory ] || break # Memory use is deterministic.
		done
	done
	for name in read_10 read_60 read_600; do
		row signal $name "$(median signal.regent $name)" ns
	done
	row signal read_3600 "$(median signal.regent read_3600)" ns '<=' \
		"$(awk -v ns="$(median signal.regent read_10)" 'BEGIN { print 1.5 * ns }')"
	# These read a series in which one agent exceeds its cap on latency samples.
	row signal capped_60 "$(median signal.regent capped_60)" ns
	row signal capped_3600 "$(median signal.regent capped_3600)" ns '<=' \
		"$(awk -v ns="$(median signal.regent capped_60)" 'BEGIN { print 1.5 * ns }')"
	row signal ingest_50000_series "$(median signal.regent ingest)" %
	# The cost per series was 0.8 to 1.0 loops on a busy machine.
	row signal ingest_series.loops "$(median signal.regent ingest.loops)" \
		loops '<=' 1.4
	row signal ingest_bytes "$(median signal.regent ingest_bytes)" MB/s
	row signal block_write "$(median signal.regent block_write)" ms
	row signal block_bytes "$(median signal.regent block_bytes)" MiB
	for _ in $(seq "$rounds"); do
		tests/bench/metrics/bench_metric_receivers >>signal.senders ||
			fail "bench_metric_receivers failed"
	done
	# The unit is percent of one core at 100,000 samples per second.
	row signal remote_write "$(median signal.senders remote_write)" % '<=' 50
	row signal otlp "$(median signal.senders otlp)" % '<=' 50
	row signal otlp_request "$(median signal.senders histograms)" ms '<=' 250
	row signal memory "$(median signal.regent memory)" MiB '<=' 1024
}

group_signal() { decisions_signal; }
