/* Inside of ledger: one struct, whose parts belong to the loop or to its thread. */
#pragma once

#include <pthread.h>
#include <stdatomic.h>

#include "opa/decision_log/logger.h"
#include "opa/decision_log/spool.h"
#include "net/net.h"

/* What the thread wrote, or lost. */
struct ledger_count {
	uint64_t written, lost;
	char why[DIAG_TEXT_MAX]; /* it lost some, or "" */
};

struct lines { /* a file or a stream */
	char *path; /* NULL = the stream */
	int stream;
	bool torn; /* the last line may lack its end */
	const atomic_bool *stopping; /* nobody is waited for any more */
};

/* Writes events, a line each. */
void lines_write(struct lines *lines, struct str events,
    struct ledger_count *count);

/* Arrays for a collector, one after the other. */
struct upload {
	char *url, *token, *pki; /* the last two may be "" */
	size_t packed_max;
	uint64_t delay_min_ms, delay_max_ms;
	/* The loop's: */
	uint64_t due_ms; /* by its clock */
	unsigned failures; /* since the last success */
	bool asking; /* the collector has the array */
	bool took; /* and has taken it, which the thread does not know yet */
	/* The thread's while it works, else the loop's: */
	bool taken; /* what the spool gave last */
	bool wanted; /* another array is to be made */
	struct spool *spool;
	size_t text_max; /* bytes that become `packed_max`, as far as is known */
	struct buf ready; /* the array, packed */
	size_t n; /* events in it; with `more` as it is until the collector answers */
	bool more; /* are there behind these */
	struct buf authorization; /* a header, or empty */
	struct http_trust trust;
};

MUST_CHECK enum err upload_open(struct upload *upload,
    const struct ledger_config *config, struct diag *diag);
void upload_close(struct upload *upload);
/* On the loop, while the thread does not work: is there something to do for it? */
bool upload_is_due(struct upload *upload, uint64_t now_ms);
/* On the thread: keeps new events, and makes an array where one is wanted. */
void upload_work(struct upload *upload, struct str events,
    struct ledger_count *count);
/* On the loop: when the next one is due, after a success or a failure. */
void upload_plan(struct upload *upload, bool good, uint64_t now_ms);

struct ledger {
	uv_loop_t *loop;
	struct metrics *metrics;
	struct net_timer *timer;
	struct net_pool *pool; /* of one thread */
	struct http_client *client; /* NULL = no collector */
	bool working; /* the thread does */
	uint64_t told_ms; /* when the log last said that events are lost */
	uint64_t untold; /* of those lost since */
	atomic_bool stopping;
	pthread_mutex_t lock; /* of what follows */
	struct buf waiting;
	struct ledger_count missed; /* that never came there */
	/* The thread's while it works: */
	struct buf taken; /* what was waiting */
	struct ledger_count count;
	struct lines lines;
	struct upload upload;
};
