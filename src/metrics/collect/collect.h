/* The front door of source: where signals come from besides HTTP.
 *
 *	statsd, a packet at a time     --\
 *	scrapes of local endpoints     --+--> samples --> rules --> takes --> owner
 *	remote write, OpenTelemetry    --/
 *	cgroup v2, /proc, the machine  ----------------------------/
 *
 * A sample is a metric's name, its labels and a number. A rule of the
 * configuration says which samples it wants, which target or circuit they
 * speak of, and which of its signals they are. Every rule that wants a sample
 * gets it. Sources of a bad or malicious process cost their limits and no
 * more: what is too much is dropped and counted.
 *
 * What a scrape counted since the one before is given out evenly over the
 * seconds until the next one, so that a window of any length sees the rate. */
#pragma once

#include <uv.h>

#include "api/row/row.h"
#include "metrics/window/window.h"

enum {
	SOURCE_SCRAPES_MAX = 32,
	SOURCE_GROUPS_MAX = 32, /* cgroups, and as many processes */
	SOURCE_RULES_MAX = 64, /* of one source */
	SOURCE_TAGS_MAX = 16, /* that one rule compares */
	SOURCE_NAME_MAX = 256, /* bytes of a pattern, or of a target's name */
};

/* What a source says of one target or circuit. */
struct source_take {
	enum row_object object;
	struct str name; /* its key, or the end of one */
	struct signal_sums sums; /* counts to be added, and gauges */
	uint64_t neutral; /* calls that were let through and say nothing */
	const struct hist_pair *latency; /* ascending */
	size_t n_latency;
	bool has_replicas, has_ready;
	uint64_t replicas, ready; /* ready: of these */
	const struct signal_gauge *gauges; /* by name */
	size_t n_gauges;
	struct str endpoint; /* where it was scraped (signal.h); "" = nowhere */
};

/* How a source's samples fared. */
enum source_fate {
#define X(name, text) SOURCE_##name,
#include "metrics/collect/fate.def"
#undef X
	SOURCE_FATE__COUNT
};
const char *source_fate_text(enum source_fate fate);

struct source_owner {
	/* Takes it; false where nobody knows the name. */
	bool (*take)(void *arg, const struct source_take *take);
	/* `n` samples of this source fared so. */
	void (*count)(void *arg, const char *source, enum source_fate fate,
	    uint64_t n);
	/* A number about the source itself: `what` is from source/fact.def. */
	void (*fact)(void *arg, const char *source, const char *what,
	    double value);
	void *arg;
};

struct source_body { /* of a request */
	struct str bytes;
	const char *encoding; /* gzip, identity or "" */
	bool is_json; /* else: protocol buffers */
};

struct sources;

/* `config` is the agent's key `sources` as a tree, null or undefined = none;
 * it must outlive the sources. ERR_INVAL names the field, ERR_DENIED: not a
 * loopback address without `insecure`; ERR_IO: cannot listen. */
MUST_CHECK enum err sources_open(uv_loop_t *loop, struct value config,
    bool insecure, const struct source_owner *owner, struct sources **ret,
    struct diag *diag);
/* Freed when the loop has run once more. NULL is fine. */
void sources_close(struct sources *sources);
/* Take a request of Prometheus' remote write 1.0, or of OpenTelemetry's metrics.
 * ERR_NOTFOUND: no rules say what of it is wanted; ERR_BUSY: it may come again;
 * ERR_INVAL, ERR_SYNTAX, ERR_LIMIT: what stood before the fault was taken. `answer`
 * gets OpenTelemetry's message, of the same kind as the body: which points were not
 * taken, if any. */
MUST_CHECK enum err sources_write(struct sources *sources, struct str body,
    struct diag *diag);
MUST_CHECK enum err sources_metrics(struct sources *sources,
    const struct source_body *body, struct buf *answer, struct diag *diag);
/* The UDP port that statsd listens on; 0 = none. */
unsigned sources_statsd_port(const struct sources *sources);
/* What may stand under `sources`, commented, for the example configuration. */
extern const char sources_example[];
