/* The keys of the agent's `sources`, for who reads them and for the reference:
 * FIELD(name, type, need, what), as in api/wire/wire.h. */
#pragma once

/* What may stand under `sources` of the agent. */
#define SOURCE_KEYS_SOURCES(FIELD) \
	FIELD(statsd, MAP, OPTIONAL, \
	    "counters, gauges and timers over UDP or a Unix socket, with `@rate`, DogStatsD " \
	    "tags, several lines a packet") \
	FIELD(scrape, LIST, OPTIONAL, \
	    "endpoints with Prometheus text or OpenMetrics: counters as what they grew by (a " \
	    "reset is one), classic histograms") \
	FIELD(remote_write, MAP, OPTIONAL, \
	    "what Prometheus sends by remote write 1.0, by the same rules as a scrape") \
	FIELD(otlp, MAP, OPTIONAL, \
	    "what OpenTelemetry sends by HTTP or gRPC: sums, gauges, histograms and exponential " \
	    "ones, cumulative or as deltas") \
	FIELD(cgroup, LIST, OPTIONAL, \
	    "cgroups v2: processor time, throttling or pressure as `cpu`, memory used as " \
	    "`memory`") \
	FIELD(process, LIST, OPTIONAL, "the same of a process, by its pid file") \
	FIELD(machine, LIST, OPTIONAL, "the same of the whole machine (load average)")

/* `statsd` */
#define SOURCE_KEYS_STATSD(FIELD) \
	FIELD(address, STR, OPTIONAL, "HOST:PORT of a UDP port") \
	FIELD(socket, STR, OPTIONAL, "the path of a Unix socket") \
	FIELD(rules, LIST, REQUIRED, "what of it is wanted")

/* One of `scrape`. */
#define SOURCE_KEYS_SCRAPE(FIELD) \
	FIELD(url, STR, REQUIRED, "where it is asked for") \
	FIELD(interval_s, U64, UNSAID, "asked each so many seconds: 1 to 60, or 5") \
	FIELD(timeout_ms, U64, UNSAID, "for the whole answer; 2000 if nothing is said") \
	FIELD(bytes_max, U64, UNSAID, "that an answer may have; 1 MiB if nothing is said") \
	FIELD(rules, LIST, REQUIRED, "what of it is wanted")

/* `remote_write` and `otlp` */
#define SOURCE_KEYS_PUSH(FIELD) \
	FIELD(rules, LIST, REQUIRED, "what of it is wanted")

/* One of `cgroup`, `process` and `machine`. */
#define SOURCE_KEYS_GROUP(FIELD) \
	FIELD(path, STR, OPTIONAL, "the folder of a cgroup") \
	FIELD(pid_file, STR, OPTIONAL, "the file with the id of a process") \
	FIELD(target, STR, REQUIRED, "whose cpu and memory it is") \
	FIELD(cpu, STR, OPTIONAL, \
	    "which number is `cpu`: usage, throttled, pressure or none") \
	FIELD(memory, STR, OPTIONAL, "which number is `memory`: usage, pressure or none") \
	FIELD(cpus, ANY, OPTIONAL, "processors that it may use") \
	FIELD(memory_bytes, U64, UNSAID, "memory that it may use") \
	FIELD(interval_s, U64, UNSAID, "looked at each so many seconds: 1 to 60, or 5")

/* One of their `rules`. */
#define SOURCE_KEYS_RULE(FIELD) \
	FIELD(match, STR, REQUIRED, \
	    "the metric's name; `*` stands for anything without a dot") \
	FIELD(tags, MAP, OPTIONAL, "its tags or labels; `*` stands for anything") \
	FIELD(target, STR, OPTIONAL, \
	    "the target that it speaks of: `$1` is what the first star stood for, " \
	    "`${zone}` a tag") \
	FIELD(circuit, STR, OPTIONAL, "or the circuit, written in the same way") \
	FIELD(signal, STR, REQUIRED, "which signal of it that is, as below") \
	FIELD(name, STR, OPTIONAL, "of a gauge, among the target's metrics") \
	FIELD(unit, STR, OPTIONAL, \
	    "of times: s, ms, us or ns; if nothing is said ms in statsd, else s") \
	FIELD(slow_ms, ANY, OPTIONAL, "calls that took longer are slow") \
	FIELD(scale, ANY, OPTIONAL, \
	    "what gauges are multiplied by, to make shares of `cpu` and `memory` for instance") \
	FIELD(counter, BOOL, OPTIONAL, "true: the gauge is how fast this counter grows")
