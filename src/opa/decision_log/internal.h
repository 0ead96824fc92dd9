/* Internal state of the decision logger. Each field belongs to the event loop
 * or to the worker thread. */
#pragma once

#include <pthread.h>
#include <stdatomic.h>

#include "opa/decision_log/logger.h"
#include "opa/decision_log/spool.h"
#include "net/net.h"

/* The numbers of events written and lost. */
struct decision_log_counts {
	uint64_t written, lost;
	char reason[DIAG_TEXT_MAX]; /* The reason for a loss, or "". */
};

struct file_sink {
	char *path; /* NULL selects `stream`. */
	int stream;
	bool torn; /* The last line may be incomplete. */
	const atomic_bool *stopping; /* Stop waiting for a stalled reader. */
};

/* Writes newline-terminated events and updates `count`. Runs on the worker thread. */
void file_sink_write(struct file_sink *sink, struct str events, struct decision_log_counts *count);

/* Uploads one batch at a time. */
struct http_sink {
	char *url;
	struct arena *service_arena;
	struct http_service service;
	size_t packed_max;
	uint64_t delay_min_ms, delay_max_ms;
	/* Owned by the event loop. */
	uint64_t due_ms; /* In loop time. */
	unsigned failures; /* Since the last success. */
	bool in_flight; /* An upload is in flight. */
	bool acked; /* It succeeded, and the worker does not know yet. */
	/* Owned by the worker while it runs, otherwise by the loop. */
	bool ack_pending; /* Remove the last batch from the spool. */
	bool needs_batch; /* Build another batch. */
	struct spool *spool;
	size_t text_max; /* Estimated input that compresses to `packed_max`. */
	struct buf ready; /* The compressed batch. */
	size_t n; /* Events in the batch. */
	bool more; /* More events are waiting after the batch. */
	struct arena *access_arena;
	struct http_access access;
};

/* Validates the configuration, and returns ERR_INVAL. `flags` are for http_service_check(). */
[[nodiscard]] enum err http_sink_check(const struct decision_log_config *config, unsigned flags,
    struct diag *diag);

/* Initializes the sink and opens its spool. Returns ERR_INVAL for an invalid
 * URL or a missing directory. Call http_sink_close() even on failure. */
[[nodiscard]] enum err http_sink_open(struct http_sink *sink,
    const struct decision_log_config *config, struct diag *diag);

/* Releases the sink. Spooled events stay on disk. */
void http_sink_close(struct http_sink *sink);
/* Returns true if the worker has something to do. Call it on the loop while the
 * worker is idle. */
bool http_sink_has_work(struct http_sink *sink, uint64_t now_ms);
/* Spools new events and builds a batch if one is needed. Runs on the worker thread. */
void http_sink_work(struct http_sink *sink, struct str events, struct decision_log_counts *count);
/* Schedules the next upload after a success or a failure. Call it on the loop. */
void http_sink_schedule(struct http_sink *sink, bool succeeded, uint64_t now_ms);

struct decision_logger {
	uv_loop_t *loop;
	struct metrics *metrics;
	bool audit;
	struct net_timer *timer;
	struct net_pool *pool; /* One worker thread. */
	struct http_client *client; /* NULL unless uploading. */
	bool working; /* The worker is running. */
	uint64_t last_warning_ms; /* Time of the last warning about lost events. */
	uint64_t lost_since_warning; /* Events lost since that warning. */
	atomic_bool stopping;
	pthread_mutex_t lock; /* Protects `waiting` and `missed`. */
	struct buf waiting;
	struct decision_log_counts missed; /* Events that were never queued. */
	/* Owned by the worker while it runs. */
	struct buf batch; /* The events being written. */
	struct decision_log_counts count;
	struct file_sink file_sink;
	struct http_sink http_sink;
};
