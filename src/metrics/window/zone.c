/* Per-zone and per-instance windows. Each is an ordinary series of the store
 * under the derived key "KEY@ZONE". */
#include "metrics/window/internal.h"

#include <assert.h>
#include <stdlib.h>

struct str
metric_zone_key(char buffer[METRIC_ZONE_KEY_MAX], struct str key, struct str zone)
{
	assert(key.len <= METRIC_KEY_MAX && zone.len <= METRIC_ZONE_MAX);
	memcpy(buffer, key.p, key.len);
	buffer[key.len] = '@';
	if (zone.len != 0)
		memcpy(buffer + key.len + 1, zone.p, zone.len);
	buffer[key.len + 1 + zone.len] = '\0';
	return str_from(buffer, key.len + 1 + zone.len);
}

static struct str
zone_name(const struct series *zone)
{
	const char *at = strrchr(zone->key, '@');

	return str_from_c(at + 1);
}

/* A new zone is watched immediately; later rounds renew it with its parent key. */
struct series *
zones_series(struct window_store *store, struct series *series, struct str zone)
{
	struct series *found = map_get(&series->zones, zone);
	char buffer[METRIC_ZONE_KEY_MAX];
	struct window_watch watch = { .n_windows = series->n_windows };

	if (found != NULL)
		return found;
	if (series->zones.n >= METRIC_ZONES_MAX + 1 || zone.len > METRIC_ZONE_MAX ||
	    strlen(series->key) > METRIC_KEY_MAX)
		return NULL;
	watch.key = metric_zone_key(buffer, str_from_c(series->key), zone);
	memcpy(watch.windows_s, series->windows_s, sizeof(watch.windows_s));
	window_store_watch(store, &watch);
	found = map_get(&store->keys, watch.key);
	if (found == NULL)
		return NULL;
	series_set_windows(found, found->requested_s, found->n_requested);
	(void)map_put(&series->zones, zone_name(found), found);
	return found;
}

void
zones_watch(struct window_store *store, const struct series *series,
    const struct window_watch *watch)
{
	struct map_entry *e;
	size_t i = 0;

	while ((e = map_next(&series->zones, &i)) != NULL) {
		struct window_watch own = *watch;

		own.key = str_from_c(((struct series *)e->data)->key);
		own.by_zone = own.by_instance = false;
		window_store_watch(store, &own);
	}
}

void
zones_expire(struct window_store *store, struct series *series, int64_t before)
{
	struct map_entry *e;
	size_t i = 0;

	while ((e = map_next(&series->zones, &i)) != NULL) {
		struct series *zone = e->data;

		if (zone->last_s >= before && (series->by_zone || series->by_instance))
			continue;
		(void)map_delete(&series->zones, e->key);
		if (zone->watched != 0) {
			zone->watched = 0;
			store->n_unknown++;
		}
	}
}

void
zones_free(struct series *series)
{
	map_fini(&series->zones);
}

static int
by_name(const void *a, const void *b)
{
	return str_cmp(*(const struct str *)a, *(const struct str *)b);
}

size_t
window_zones(const struct window_store *store, struct str key, struct str zones[METRIC_ZONES_MAX])
{
	const struct series *series = map_get(&store->keys, key);
	struct map_entry *e;
	size_t i = 0, n = 0;

	while (series != NULL && n < METRIC_ZONES_MAX && (e = map_next(&series->zones, &i)) != NULL)
		if (e->key.len != 0)
			zones[n++] = e->key;
	qsort(zones, n, sizeof(*zones), by_name);
	return n;
}
