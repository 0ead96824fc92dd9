/* A consecutive-failure breaker whose threshold rises with earlier failures.
 * The constants are those of contrib/clients/README.md. */
#include "decision/breaker/client_breaker.h"

enum {
	RUN_MIN = 5,
	NOISE_PER_CALL = 100,
	NOISE_MAX = 145 * NOISE_PER_CALL, /* Bounds the threshold at 150 calls. */
	NOISE_DECAY = 32, /* Each success removes 1/32 of the noise. */
	WAIT_MIN_MS = 250,
	WAIT_MAX_MS = 5000,
	OUTAGE_WAIT_MS = 60000, /* Processes with a fault of their own may take all permits. */
};

const struct client_breaker_settings client_breaker_defaults = { RUN_MIN, WAIT_MIN_MS,
	WAIT_MAX_MS };

bool
client_breaker_allows(const struct client_breaker *b, int64_t now_ms)
{
	return !b->is_open || now_ms >= b->until_ms;
}

void
client_breaker_begin_probe(struct client_breaker *b, const struct client_breaker_settings *settings,
    int64_t now_ms)
{
	if (!b->is_open)
		return;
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

	*b = (struct client_breaker){ .noise = (uint32_t)MIN(noise, (uint64_t)NOISE_MAX) };
}

void
client_breaker_failure(struct client_breaker *b, const struct client_breaker_settings *settings,
    int64_t now_ms)
{
	if (settings->failures == 0)
		return;
	if (!b->is_open) {
		if (++b->run <
		    settings->failures + (b->noise + NOISE_PER_CALL - 1) / NOISE_PER_CALL)
			return;
		client_breaker_open(b, settings, now_ms);
	}
	/* A late failure restarts the wait of client_breaker_passes_outage(). */
	b->until_ms = MAX(b->until_ms, now_ms);
}
