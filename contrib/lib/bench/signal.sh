# What the windows of a controller cost; the fleet is described in
# tests/bench/bench_signal.c. Processor time, so that others on the machine do
# not count.

decisions_signal() {
	local name mode
	prepare tests/bench/bench_signal tests/bench/bench_senders
	: >signal.regent
	: >signal.senders
	for mode in read ingest memory; do
		for _ in $(seq "$rounds"); do
			tests/bench/bench_signal $mode >>signal.regent ||
				fail "bench_signal $mode failed"
			[ $mode != memory ] || break # the same each time
		done
	done
	for name in read_10 read_60 read_600; do
		row signal $name "$(median signal.regent $name)" ns
	done
	row signal read_3600 "$(median signal.regent read_3600)" ns '<=' \
		"$(awk -v ns="$(median signal.regent read_10)" 'BEGIN { print 1.5 * ns }')"
	# Of a key of which one agent has too much of the latencies.
	row signal capped_60 "$(median signal.regent capped_60)" ns
	row signal capped_3600 "$(median signal.regent capped_3600)" ns '<=' \
		"$(awk -v ns="$(median signal.regent capped_60)" 'BEGIN { print 1.5 * ns }')"
	row signal ingest_50000_series "$(median signal.regent ingest)" %
	# Of one series; on a busy machine 0.8 to 1.0.
	row signal ingest_series.loops "$(median signal.regent ingest.loops)" \
		loops '<=' 1.4
	row signal ingest_bytes "$(median signal.regent ingest_bytes)" MB/s
	row signal slot_write "$(median signal.regent slot_write)" ms
	row signal slot_bytes "$(median signal.regent slot_bytes)" MiB
	for _ in $(seq "$rounds"); do
		tests/bench/bench_senders >>signal.senders || fail "bench_senders failed"
	done
	# Of a core, for 100,000 samples a second that Prometheus or OpenTelemetry sends.
	row signal remote_write "$(median signal.senders remote_write)" % '<=' 50
	row signal otlp "$(median signal.senders otlp)" % '<=' 50
	row signal otlp_request "$(median signal.senders histograms)" ms '<=' 250
	row signal memory "$(median signal.regent memory)" MiB '<=' 1024
}

group_signal() { decisions_signal; }
