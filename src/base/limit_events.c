/* One streak of events for each limit, and a fixed table of streaks for regions and namespaces. */
#include "base/limit_events.h"

#include <pthread.h>

#include "base/name_validation.h"

enum { AT_ONCE_S = 120 }; /* Outlasts the pauses between reports and scrapes. */

const struct limit_info limit_infos[LIMIT_ID__COUNT] = {
/* clang-format off */
#define LIMIT(ident, value, unit, report, what, why) \
	{ #ident, LIMIT_REPORT_##report, \
	    LIMIT_REPORT_##report == LIMIT_REPORT_AT_ONCE ? AT_ONCE_S : LIMIT_GAP_S, \
	    sizeof(unit) == 1 ? #value " " what : #value " " unit " " what, why ".", \
	    "Find the clients, agents or objects that cause this load, and reduce it." },
/* clang-format on */
#define QUOTA(ident, name, report, recent_s, what, effect, remedy) \
	{ name, LIMIT_REPORT_##report, recent_s, what, effect, remedy },
#include "base/resource_limits.def"
#include "base/resource_quotas.def"
#undef LIMIT
#undef QUOTA
};

struct streak {
	enum limit_id id;
	unsigned n_seconds; /* With an event; 0 if unused. */
	int64_t last_s; /* Monotonic. */
	char scope[2 * (NAME_ID_BYTES + 1)];
};

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
/* The first are indexed by the limit, and have no scope. */
static struct streak streaks[LIMIT_ID__COUNT + LIMIT_SCOPES_MAX];

const char *
limit_report_text(enum limit_report report)
{
	static const char *const texts[] = {
#define X(id, text) text,
		LIMIT_REPORTS_TABLE(X)
#undef X
	};

	return texts[report];
}

enum limit_id
limit_find(struct str name)
{
	enum limit_id id = 0;

	while (id < LIMIT_ID__COUNT && !str_eq_c(name, limit_infos[id].name))
		id++;
	return id;
}

static bool
is_recent(const struct streak *streak, int64_t now_s)
{
	return streak->n_seconds != 0 && now_s - streak->last_s <= limit_infos[streak->id].recent_s;
}

/* Returns the streak of a limit and scope, which may be a new one. */
static struct streak *
find_streak(enum limit_id id, struct str scope, int64_t now_s)
{
	struct streak *unused = NULL;

	if (scope.len == 0 || scope.len >= sizeof(unused->scope))
		return &streaks[id];
	for (size_t i = LIMIT_ID__COUNT; i < ARRAY_LEN(streaks); i++) {
		if (!is_recent(&streaks[i], now_s))
			unused = &streaks[i];
		else if (streaks[i].id == id && str_eq_c(scope, streaks[i].scope))
			return &streaks[i];
	}
	if (unused == NULL)
		return &streaks[id];
	*unused = (struct streak){ .id = id };
	memcpy(unused->scope, scope.p, scope.len);
	return unused;
}

void
limit_reached_in(enum limit_id id, struct str scope)
{
	int64_t now_s = clock_mono_ns() / NS_PER_S;
	struct streak *streak;

	MUST(pthread_mutex_lock(&mutex) == 0);
	streak = find_streak(id, scope, now_s);
	if (!is_recent(streak, now_s))
		streak->n_seconds = 1;
	else if (now_s > streak->last_s && streak->n_seconds < LIMIT_SUSTAINED_S)
		streak->n_seconds++;
	streak->id = id;
	streak->last_s = now_s;
	MUST(pthread_mutex_unlock(&mutex) == 0);
}

void
limit_reached(enum limit_id id)
{
	limit_reached_in(id, STR(""));
}

bool
limit_was_reached(enum limit_id id)
{
	bool reached;

	MUST(pthread_mutex_lock(&mutex) == 0);
	reached = is_recent(&streaks[id], clock_mono_ns() / NS_PER_S);
	MUST(pthread_mutex_unlock(&mutex) == 0);
	return reached;
}

size_t
limit_events_list(struct arena *arena, struct limit_event **ret_events)
{
	int64_t now_s = clock_mono_ns() / NS_PER_S;
	VEC(struct limit_event) events = { 0 };

	MUST(pthread_mutex_lock(&mutex) == 0);
	for (const struct streak *s = streaks; s < streaks + ARRAY_LEN(streaks); s++) {
		enum limit_report report = limit_infos[s->id].report;
		bool waits = report == LIMIT_REPORT_SUSTAINED || report == LIMIT_REPORT_NOTICE;

		if (is_recent(s, now_s) && (!waits || s->n_seconds >= LIMIT_SUSTAINED_S))
			avec_push(arena, &events,
			    ((struct limit_event){
				s->id, str_from_c(arena_strdup(arena, s->scope)) }));
	}
	MUST(pthread_mutex_unlock(&mutex) == 0);
	*ret_events = events.items;
	return events.n;
}
