/* Fills a controller's folder with what it would have kept after days of work: closed
 * slots of a minute, and the decisions of as long.
 *
 *	fill_past DIRECTORY TARGETS DAYS
 *
 * Targets are eu/past/deployment/t-0, t-1 and so on. Their calls follow a daily curve,
 * and of each the number changes every ten minutes. The controller must not run, and
 * takes it over when it starts. */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "storage/history/history.h"
#include "api/row/row.h"
#include "metrics/window/window.h"

enum {
	TARGETS_MAX = 20000,
	AGENTS = 10,
	SEERS = 2, /* agents that see calls of one target */
	DAY_MINUTES = 24 * 60,
	FILE_S = 6 *
	    3600, /* of one file of slots, as in src/controller/windows/block_store.c */
	CHANGE_MINUTES = 10,
	WORK_MINUTES = 30, /* from one packing to the next */
	TOLD_BYTES = 800, /* of what a decision was made of */
};

struct past {
	const char *dir;
	char (*keys)[64];
	size_t n;
	struct fleet *fleet;
	struct history *history;
	uint64_t seq, revision;
	struct rng rng;
};

/* Calls in a second: up until noon, and down again. */
static unsigned
rate_at(size_t target, int64_t minute)
{
	unsigned of_day = (unsigned)((minute + (int64_t)target * 7) %
	    DAY_MINUTES);
	unsigned high = MIN(of_day, DAY_MINUTES - of_day);

	return 20 + (unsigned)(target % 50) + high / 4;
}

static unsigned
desired_at(size_t target, int64_t minute)
{
	return 1 + rate_at(target, minute) / 20 +
	    (unsigned)((minute / CHANGE_MINUTES + (int64_t)target) % 2);
}

/* -- signals ------------------------------------------------------------------- */

static void
report(struct past *past, size_t agent, int64_t minute)
{
	struct signal_bucket *buckets = mem_calloc(past->n, sizeof(*buckets));
	static const struct hist_pair latency[] = { { 300, 40 }, { 310, 15 },
		{ 330, 5 } };
	char name[32];
	struct signal_report report = {
		.epoch = 1, .seq = ++past->seq, .buckets = buckets
	};
	int64_t start_s = minute * SLOT_MINUTE_S + SLOT_MINUTE_S - 5;

	IGNORE_RESULT(snprintf(name, sizeof(name), "node-%zu", agent));
	report.agent = str_from_c(name);
	for (size_t i = 0; i < past->n; i++) {
		struct signal_bucket *b = &buckets[report.n_buckets];

		if ((i + agent) % AGENTS >= SEERS)
			continue;
		*b = (struct signal_bucket){ .key = str_from_c(past->keys[i]),
			.start_s = start_s,
			.latency = latency,
			.n_latency = ARRAY_LEN(latency) };
		b->sums.requests = rate_at(i, minute) * SLOT_MINUTE_S / SEERS;
		b->sums.errors = b->sums.requests / 500;
		report.n_buckets++;
	}
	IGNORE_RESULT(fleet_add(past->fleet, &report, start_s + 1));
	mem_free(buckets);
}

static enum err
add_slot(struct past *past, int64_t minute, struct diag *diag)
{
	const struct slot_span span = { minute * SLOT_MINUTE_S, SLOT_MINUTE_S,
		SLOT_MINUTE_S };
	struct buf records = { 0 };
	char path[4096];
	enum err e = OK;
	int fd;

	for (size_t i = 0; i < AGENTS; i++)
		report(past, i, minute);
	IGNORE_RESULT(fleet_slot_write(past->fleet, &span, false, &records));
	IGNORE_RESULT(snprintf(path, sizeof(path), "%s/slots/%d-%lld", past->dir,
	    SLOT_MINUTE_S, (long long)(span.start_s - span.start_s % FILE_S)));
	fd = open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
	if (fd < 0)
		e = err_errno(diag, path);
	else
		e = file_write_all(fd, records.data, records.len, diag);
	if (fd >= 0)
		close(fd);
	buf_fini(&records);
	return e;
}

/* -- history ------------------------------------------------------------------- */

static void
add_record(struct past *past, enum history_kind kind, const char *key,
    int64_t time_ns, struct value row)
{
	struct buf body = { 0 };

	value_to_msgpack(row, &body);
	history_add(past->history,
	    &(struct history_record){ .kind = kind,
		.timeline = 1,
		.revision = ++past->revision,
		.time_ns = time_ns,
		.key = str_from_c(key),
		.names = { STR(""), STR("") },
		.body = buf_str(&body) });
	buf_fini(&body);
}

/* As much as the row and the signals of a decision are. */
static struct value
told(struct past *past, struct arena *arena)
{
	char *text = arena_alloc(arena, TOLD_BYTES);

	for (size_t i = 0; i < TOLD_BYTES; i++)
		text[i] = "0123456789abcdef"[rng_below(&past->rng, 16)];
	return value_string(str_from(text, TOLD_BYTES));
}

static void
add_decision(struct past *past, struct arena *arena, size_t target,
    int64_t minute)
{
	int64_t tick_ns = minute * SLOT_MINUTE_S * NS_PER_S;
	unsigned desired = desired_at(target, minute);
	struct value key = value_string_c(past->keys[target]);
	struct value decision = ROW_WRITE(arena, decision, .key = key,
	    .tick = value_int(tick_ns), .time = value_int(tick_ns),
	    .desired = value_int(desired), .proposed = value_int(desired),
	    .before = value_int(desired_at(target, minute - 1)),
	    .reason = value_string_c("so many calls"));

	add_record(past, HISTORY_DECISION, past->keys[target], tick_ns,
	    ROW_WRITE(arena, history_entry, .decision = decision,
		.was = told(past, arena), .tape = told(past, arena)));
}

/* What is there, which follows a minute later. */
static void
add_minute(struct past *past, struct arena *arena, int64_t minute)
{
	struct value_pair *pairs = arena_array(arena, past->n, sizeof(*pairs));
	int64_t tick_ns = minute * SLOT_MINUTE_S * NS_PER_S;
	bool whole = minute % 60 == 0;
	size_t n = 0;

	for (size_t i = 0; i < past->n; i++) {
		unsigned there = desired_at(i, minute - 1);
		struct value both[] = { value_int(there), value_int(there) };

		if (whole || there != desired_at(i, minute - 2))
			pairs[n++] = (struct value_pair){
				value_string_c(past->keys[i]),
				value_array(arena_memdup(arena, both,
						sizeof(both)),
				    ARRAY_LEN(both))
			};
	}
	if (n != 0)
		add_record(past, HISTORY_MINUTE, "eu/*", tick_ns,
		    ROW_WRITE(arena, checkpoint, .region = value_string_c("eu"),
			.tick = value_int(tick_ns), .version = value_int(1),
			.whole = value_bool(whole),
			.observed = value_object_from(pairs, n)));
}

static enum err
add_history(struct past *past, int64_t minute, struct diag *diag)
{
	struct arena *arena = arena_new();
	enum err e;

	for (size_t i = 0; i < past->n; i++)
		if (desired_at(i, minute) != desired_at(i, minute - 1))
			add_decision(past, arena, i, minute);
	add_minute(past, arena, minute);
	arena_free(arena);
	e = history_write(past->history, diag);
	if (e == OK && minute % WORK_MINUTES == 0)
		e = history_work(past->history,
		    minute * SLOT_MINUTE_S * NS_PER_S, diag);
	return e;
}

/* -- all of it ----------------------------------------------------------------- */

static enum err
fill(struct past *past, int64_t minutes, struct diag *diag)
{
	const struct history_options options = { .max_bytes = UINT64_C(8) << 30,
		.keep_ns = INT64_C(8) * 24 * 3600 * NS_PER_S };
	int64_t end = clock_wall_ns() / NS_PER_S / SLOT_MINUTE_S;
	char path[4096];
	enum err e;

	IGNORE_RESULT(snprintf(path, sizeof(path), "%s/slots", past->dir));
	e = file_make_dirs(path, diag);
	/* What is there is newer than what will be. */
	IGNORE_RESULT(snprintf(path, sizeof(path), "%s/history", past->dir));
	if (e == OK)
		e = file_remove_tree(path, diag);
	if (e == OK)
		e = history_open(path, &options, &past->history, diag);
	for (int64_t minute = end - minutes; e == OK && minute < end;
	     minute++) {
		e = add_slot(past, minute, diag);
		if (e == OK)
			e = add_history(past, minute, diag);
	}
	history_close(past->history);
	return e;
}

int
main(int argc, char **argv)
{
	struct past past = { .dir = argc > 1 ? argv[1] : "" };
	double days = argc > 3 ? strtod(argv[3], NULL) : 0;
	struct diag diag = { 0 };
	enum err e;

	past.n = argc > 3 ? strtoul(argv[2], NULL, 10) : 0;
	if (past.n == 0 || past.n > TARGETS_MAX || !(days > 0 && days <= 8)) {
		fprintf(stderr, "usage: fill_past DIRECTORY TARGETS DAYS\n");
		return 2;
	}
	past.fleet = fleet_new();
	past.keys = mem_calloc(past.n, sizeof(*past.keys));
	for (size_t i = 0; i < past.n; i++)
		IGNORE_RESULT(snprintf(past.keys[i], sizeof(past.keys[i]),
		    "eu/past/deployment/t-%zu", i));
	rng_seed(&past.rng, 1);
	e = fill(&past, (int64_t)(days * DAY_MINUTES), &diag);
	if (e != OK)
		fprintf(stderr, "fill_past: %s\n", diag.text);
	fleet_free(past.fleet);
	mem_free(past.keys);
	return e == OK ? 0 : 1;
}
