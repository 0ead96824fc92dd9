/* A consecutive-failure breaker whose threshold rises with earlier failures, and round
 * robin with ejection. The constants are those of regent-client-protocol(7). */
#include "api/client_breaker.h"

enum {
	RUN_MIN = 5,
	NOISE_PER_CALL = 100,
	NOISE_MAX = 145 * NOISE_PER_CALL, /* Bounds the threshold at 150 calls. */
	NOISE_DECAY = 32, /* Each success removes 1/32 of the noise. */
	WAIT_MIN_MS = 250,
	WAIT_MAX_MS = 5000,
	OUTAGE_WAIT_MS = 60000, /* Processes with a fault of their own may take all permits. */
	PAUSE_MAX_MS = 10000, /* The longest Retry-After that is honored. */
	EJECTION_MS = 10000, /* Added to the wait: with alternatives, a probe can only lose. */
	ISOLATED_RUN = 3, /* Two dead instances then add four failures, which open nothing. */
};

const struct client_breaker_settings client_breaker_defaults = { RUN_MIN, WAIT_MIN_MS,
	WAIT_MAX_MS };

enum regent_circuit_state
client_breaker_state(const struct client_breaker *b)
{
	if (b->mode == REGENT_CIRCUIT_FORCED_OPEN)
		return REGENT_CIRCUIT_OPEN;
	return !b->is_open ? REGENT_CIRCUIT_CLOSED :
	    b->is_probing  ? REGENT_CIRCUIT_HALF_OPEN :
			     REGENT_CIRCUIT_OPEN;
}

bool
client_breaker_allows(const struct client_breaker *b, int64_t now_ms)
{
	return b->is_open ? now_ms >= b->until_ms : b->mode != REGENT_CIRCUIT_FORCED_OPEN;
}

void
client_breaker_begin_probe(struct client_breaker *b, const struct client_breaker_settings *settings,
    int64_t now_ms)
{
	if (!b->is_open)
		return;
	b->is_probing = true;
	b->wait_ms = MIN(2 * b->wait_ms, (int64_t)settings->max_wait_ms);
	b->until_ms = now_ms + b->wait_ms;
}

bool
client_breaker_passes_outage(const struct client_breaker *b, int64_t now_ms)
{
	return !b->is_open || now_ms >= b->until_ms + OUTAGE_WAIT_MS;
}

void
client_breaker_open(struct client_breaker *b, const struct client_breaker_settings *settings,
    int64_t now_ms)
{
	b->is_open = true;
	b->wait_ms = settings->wait_ms;
	b->until_ms = now_ms + b->wait_ms;
}

void
client_breaker_success(struct client_breaker *b)
{
	uint64_t noise = b->noise * (NOISE_DECAY - 1) / NOISE_DECAY + NOISE_PER_CALL * b->run;

	*b = (struct client_breaker){ .mode = b->mode,
		.noise = (uint32_t)MIN(noise, (uint64_t)NOISE_MAX) };
}

void
client_breaker_failure(struct client_breaker *b, const struct client_breaker_settings *settings,
    int64_t now_ms, uint32_t retry_after_ms)
{
	if (b->mode != REGENT_CIRCUIT_AUTO || settings->failures == 0)
		return;
	if (!b->is_open) {
		if (++b->run <
		    settings->failures + (b->noise + NOISE_PER_CALL - 1) / NOISE_PER_CALL)
			return;
		client_breaker_open(b, settings, now_ms);
	}
	b->is_probing = false;
	b->until_ms = MAX(b->until_ms, now_ms + MIN(retry_after_ms, (uint32_t)PAUSE_MAX_MS));
}

/* -- Instances -- */

struct client_breaker *
client_instance_breaker(struct client_instances *instances, const char *name)
{
	uint64_t hash = hash_bytes(name, strlen(name));
	struct client_instance *items = instances->items, *oldest = items;
	size_t i;

	for (i = 0; i < instances->n && items[i].hash != hash; i++)
		if (items[i].last_use < oldest->last_use)
			oldest = &items[i];
	if (i == instances->n) {
		i = i < CLIENT_INSTANCES_MAX ? instances->n++ : (size_t)(oldest - items);
		items[i] = (struct client_instance){ .hash = hash };
	}
	items[i].last_use = ++instances->uses;
	return &items[i].breaker;
}

bool
client_instance_is_isolated(struct client_instances *instances, const char *name,
    const char *const *names, size_t n)
{
	if (client_instance_breaker(instances, name)->run < ISOLATED_RUN)
		return false;
	for (size_t i = 0; i < n; i++)
		if (client_instance_breaker(instances, names[i])->run == 0)
			return true;
	return false;
}

/* If most instances are down, the rest must not receive all the load. */
static bool
most_are_ejected(struct client_instances *instances, const char *const *names, size_t n)
{
	size_t ejected = 0;

	for (size_t i = 0; i < n; i++)
		ejected += client_instance_breaker(instances, names[i])->is_open;
	return 2 * ejected > n;
}

const char *
client_instance_choose(struct client_instances *instances, const char *const *names, size_t n,
    bool eject, int64_t now_ms)
{
	size_t first = instances->next % n, skipped = 0;

	if (eject && client_instance_breaker(instances, names[first])->is_open &&
	    !most_are_ejected(instances, names, n)) {
		for (; skipped < n; skipped++) {
			struct client_breaker *b = client_instance_breaker(instances,
			    names[(first + skipped) % n]);

			if (!b->is_open || now_ms >= b->until_ms + EJECTION_MS) {
				client_breaker_begin_probe(b, &client_breaker_defaults, now_ms);
				break;
			}
		}
	}
	instances->next = first + skipped + 1;
	return names[(first + skipped) % n];
}
