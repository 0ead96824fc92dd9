/* Records when this process reaches a row of resource_limits.def or resource_quotas.def, for
 * the health model. Call limit_reached() where the limit refuses, drops or delays something.
 * Thread-safe, but not for use in a forked child. */
#pragma once

#include "base/base.h"

enum {
	/* A limit is sustained once it was reached in this many different seconds, without a gap
	 * of more than LIMIT_GAP_S. That outlasts a reconnecting fleet or a leader change. */
	LIMIT_SUSTAINED_S = 60,
	LIMIT_GAP_S = 10,
	LIMIT_SCOPES_MAX = 512, /* Further regions and namespaces count for the whole process. */
};

/* X(ID, text in the manual). The code calls limit_reached() for the first four. */
#define LIMIT_REPORTS_TABLE(X) \
	X(AT_ONCE, "reported as `quota_reached`") \
	X(AGENT, "reported as `agent_limit_reached`") \
	X(SUSTAINED, "reported as `quota_reached` after a minute") \
	X(NOTICE, "reported as `limit_enforced` after a minute") \
	X(QUOTA, "reported as `quota_reached` for its region or namespace") \
	X(IGNORED, "reported as `agent_ignored`") \
	X(ERROR, "the request fails with an error") \
	X(HARMLESS, "not reported, because nothing is lost")

enum limit_report {
#define X(id, text) LIMIT_REPORT_##id,
	LIMIT_REPORTS_TABLE(X)
#undef X
};

enum limit_id {
#define LIMIT(ident, ...) LIMIT_ID_##ident,
#define QUOTA(ident, ...) LIMIT_ID_##ident,
#include "base/resource_limits.def"
#include "base/resource_quotas.def"
#undef LIMIT
#undef QUOTA
	LIMIT_ID__COUNT
};

struct limit_info {
	const char *name;
	enum limit_report report;
	unsigned recent_s; /* It counts as reached for this long after the last event. */
	const char *what, *effect, *remedy; /* A noun phrase, and sentences. */
};

extern const struct limit_info limit_infos[LIMIT_ID__COUNT];

/* Returns how the manual describes a kind of report. */
const char *limit_report_text(enum limit_report report);

/* Returns the limit with this name, or LIMIT_ID__COUNT. */
enum limit_id limit_find(struct str name);

/* Notes that the process has just reached a limit. */
void limit_reached(enum limit_id id);

/* Notes that `scope`, a region or REGION/NAMESPACE, has just reached a limit. */
void limit_reached_in(enum limit_id id, struct str scope);

/* Returns true if the whole process has reached a limit recently, even if only briefly. */
bool limit_was_reached(enum limit_id id);

struct limit_event {
	enum limit_id id;
	struct str scope; /* Empty for the whole process. */
};

/* Returns the number of limits to report now, and stores them in `arena`. */
size_t limit_events_list(struct arena *arena, struct limit_event **ret_events);
