/* A service while it is drawn, for generator.c and dimensions.c. */
#pragma once

#include "harm.h"

struct service {
	struct population population;
	struct rng rng;
	struct buf json;
	double call_s, timeout_s, load;
	double replica_rate; /* The calls per second that keep the workers of one replica busy. */
	double level; /* The load's current multiple of `load`. */
	double mix; /* The calls of all routes, as a multiple of those that take `call_s`. */
	double startup_s;
};

static inline double
uniform(struct service *s, double low, double high)
{
	return low + (high - low) * rng_double(&s->rng);
}

static inline double
log_uniform(struct service *s, double low, double high)
{
	return exp(uniform(s, log(low), log(high)));
}

static inline bool
chance(struct service *s, double probability)
{
	return rng_double(&s->rng) < probability;
}

static inline void
add_key(struct service *s, const char *name, double value)
{
	buf_printf(&s->json, "\"%s\": %.4g, ", name, value);
}

static inline void
add_duration(struct service *s, const char *name, double seconds)
{
	buf_printf(&s->json, "\"%s\": \"%s\", ", name, DURATION_TEXT(rounded_ns(seconds, 4)));
}

/* A passing event of a service with dimensions lasts at most this long. The next event then nearly
 * always leaves the 20 minutes after which cost.c judges the size. */
enum { PASSING_MAX_S = 900 };

/* Adds the scenario's keys for the population's dimensions and goal. Returns the fields of the
 * target's spec for that goal, in `arena`. */
const char *add_dimensions(struct service *service, struct arena *arena);

/* Adds the keys of VARIED_CPU. Returns the value for the key `cpu`. */
double add_cpu_traits(struct service *service);

/* Adds the events that describe the service's routes for the whole run, if it has several. */
void add_routes(struct service *service);

/* May add events of the population's dimensions, starting at `from_s`. Returns true if it did. */
bool add_dimension_events(struct service *service, double from_s);
