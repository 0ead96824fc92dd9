/* The front door of ledger: decision logs on their way out.
 *
 * An event is a JSON object as OPA logs it (src/opa makes it). Events go to a file, to a
 * stream such as standard output, a line each, or to an HTTP collector as OPA sends
 * them: POST URL/logs with a gzip'd array, until it answers 2xx.
 *
 * Who adds an event never waits, neither for a disk nor for a collector: events are left
 * in memory, and a thread takes them from there. What is for a collector is kept in a
 * spool on disk (spool.h), so that nothing is lost while that is down or this program
 * restarts; an array may come twice then, which decision_id tells. Where memory or the
 * spool is full events are lost: the metric regent_decision_log_events counts them, and
 * the log says so. */
#pragma once

#include "net/http/http.h"

enum {
	LEDGER_EVENT_MAX = 1 << 20, /* bytes of one event */
	LEDGER_WAITING_MAX = 4 << 20, /* bytes of those in memory */
	LEDGER_SPOOL_MIN_MIB = 16,
	LEDGER_BATCH_MAX = 8 << 20, /* bytes of an array, unpacked */
	LEDGER_POLL_MS = 100, /* how long events stay in memory */
};

struct ledger_config { /* copied, but for `metrics` */
	/* "-" for a stream, a file's path, or http://... and https://...; with
	 * NULL or "" there is no ledger: *ret is NULL. */
	const char *to;
	int stream; /* the descriptor for "-"; 0 = standard output */
	/* Of a collector only: */
	const char *resource; /* behind the URL; NULL = "/logs" */
	const char *directory; /* the program's, where the spool is `decisions` */
	uint64_t spool_mib; /* at least LEDGER_SPOOL_MIN_MIB */
	uint64_t upload_max; /* bytes of an array, packed */
	/* Between two of them, drawn anew each time; a whole array does not
	 * wait. After a failure it is tried again after a second, then later and
	 * later, up to the longer of these or a minute. */
	uint64_t delay_min_ms, delay_max_ms;
	const char *token; /* file with the bearer token; NULL, "" = none */
	/* Folder with certificate, key and authorities, as pki has them; NULL,
	 * "" = none, and the system's authorities. */
	const char *pki;
	struct metrics *metrics;
};

struct ledger;

/* ERR_INVAL where the URL is none, and errors of the folder. */
MUST_CHECK enum err ledger_new(uv_loop_t *loop,
    const struct ledger_config *config, struct ledger **ret, struct diag *diag);
/* On the loop. Writes what is in memory, and nothing from then on: what is for a collector is
 * sent after the next start, and who still adds does so in vain. NULL is fine. */
void ledger_stop(struct ledger *ledger);
/* The same, after all who add. */
void ledger_free(struct ledger *ledger);
/* For who never runs the loop, and has no collector: writes what is in memory, and waits
 * for that. */
void ledger_write(struct ledger *ledger);
/* Any thread. The event is JSON without line breaks. */
void ledger_add(struct ledger *ledger, struct str event);
/* Any thread. There was an event that could not be made: it counts as lost, and the log
 * says why, once a minute at most. */
void ledger_lose(struct ledger *ledger, const char *fmt, ...) PRINTF_LIKE(2, 3);

/* For the manuals of programs that have a ledger: what it does, and policies for it. */
#define LEDGER_MANUAL \
	"With --decision-log each answer of OPA's REST API, and of an agent's " \
	"authz-decision, is an event as OPA logs it: " \
	"decision_id, labels, bundles, path or query, input, result or error, " \
	"requested_by, timestamp and metrics. A query is logged as the client wrote it; " \
	"nd_builtin_cache, rule_labels and req_id are never there. A collector gets arrays " \
	"of events, packed by gzip, until it answers 2xx. What it did not take yet is in " \
	"the folder decisions of --data-dir, also over a restart; an event may come twice " \
	"then, with the same decision_id. Nobody waits for a collector or a disk: where " \
	"there is no more room events are lost, which regent_decision_log_events counts. " \
	"The region's policies say what is not logged at all (data.system.log.drop) and " \
	"what is erased or replaced (data.system.log.mask), as in OPA; where they fail the " \
	"event is not logged. These keep passwords, and what a monitor asks, out of the log:"
#define LEDGER_EXAMPLE \
	"package system.log\n\n" \
	"mask contains \"/input/password\"\n\n" \
	"mask contains {\"op\": \"upsert\", \"path\": \"/input/card\", \"value\": \"***\"} " \
	"if input.input.card\n\n" \
	"drop if input.input.user == \"monitor\"\n"
