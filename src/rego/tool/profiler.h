/* Expression profiler (`--profile`): evaluation counts and time per source line. */
#pragma once

#include "rego/rego.h"
#include "rego/tool/result_format.h"

enum { PROFILE_KEYS_MAX = 6 };

/* A profiler, fed by trace events through `sink`. */
struct profile {
	struct rego_trace sink;
	struct arena *arena;
	struct map lines; /* "file:row" -> struct profile_line */
	struct profile_line *last; /* the line that is being timed */
	int64_t since_ns;
	bool aggregated; /* the lines have times from several runs */
};

/* Initializes the profiler. The struct must not move afterwards, because its
 * trace sink points to it. */
void profile_init(struct profile *profile, struct arena *arena);

/* Frees the profiler's map. Everything else belongs to the arena. */
void profile_fini(struct profile *profile);
/* Returns true if `name` is a sort key of profile_report(). */
bool profile_is_key(const char *name);
/* Ends a run and stops the timer of the last expression. */
void profile_end(struct profile *profile);
/* Adds the times of another run of the same query. Both runs must have ended. */
void profile_add_run(struct profile *profile, const struct profile *run);
/* Builds the "profile" report part. After several runs it is
 * "aggregated_profile", with the distribution of the times and the counts of
 * the first run. Lists the first `limit` lines, or all if it is 0, sorted by
 * the `n` given keys and then by the default keys. */
struct report_part profile_report(struct profile *profile, const char *const *keys, size_t n,
    size_t limit);
