/* The stock Prometheus exporters of job queues, and what `regent init` proposes for a queue. */
#pragma once

#include "value/value.h"

/* Bytes of a queue's matchers. A query repeats them at most five times, and stays below its
 * limit. */
enum { QUEUE_MATCHERS_MAX = 700 };

/* In the queries, $Q stands for the matchers of the queue, and $B for those of its broker. */
struct queue_exporter {
	const char *title;
	const char *metric; /* One that every queue has. */
	const char *name_label; /* Of the queue. */
	const char *scope_label; /* Separates queues of the same name; may be NULL. */
	const char *waiting, *running; /* Queries for the numbers of jobs. */
	unsigned concurrency; /* Jobs that one replica of `command` runs at once. */
	unsigned waiting_per_replica;
	const char *command; /* $Q is the name of the queue, and $B that of the target. */
	const char *advice; /* What the user must check. */
	const char *scale_in; /* The settings that delay a scale-in, as YAML. */
	bool is_partitioned; /* A further replica cannot take what waits behind a long job. */
	bool hides_jobs; /* Some jobs are in no metric until a worker runs, so `min` is 1. */
};

/* The last one has no title. */
extern const struct queue_exporter queue_exporters[];

struct job_queue {
	const struct queue_exporter *exporter;
	const char *name, *space; /* Label values; `space` is NULL without that label. */
	const char *matchers, *broker_matchers;
};

/* Returns the queue that a series describes, in `arena`. Its name is NULL if there is none. */
struct job_queue queue_read(struct arena *arena, const struct queue_exporter *exporter,
    struct value labels);

/* Appends an entry of targets.yaml that scales the queue's workers through `agent`. */
void queue_write_target(struct arena *arena, const struct job_queue *queue, const char *key,
    const char *agent, struct buf *out);

/* Appends a commented pool for the target `key`, whose last segment is `name`. An empty `out`
 * first gets the key `pools`. */
void queue_write_pool(struct arena *arena, const struct job_queue *queue, const char *key,
    const char *name, struct buf *out);
