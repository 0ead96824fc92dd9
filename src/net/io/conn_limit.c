/* Who may stay at a listener. */
#include "net/io/conn_limit.h"

#include <sys/resource.h>

#include "net/io/stream.h"

struct place_host { /* a machine that is connected */
	char *name;
	unsigned n;
};

void
places_fini(struct places *places)
{
	map_fini(&places->hosts);
}

static void
stranger_add(struct places *places, struct place *place)
{
	place->stranger = true;
	place->older = places->newest;
	if (places->newest != NULL)
		places->newest->newer = place;
	else
		places->oldest = place;
	places->newest = place;
	places->n_strangers++;
}

void
place_keep(struct places *places, struct place *place)
{
	if (!place->stranger)
		return;
	place->stranger = false;
	*(place->newer != NULL ? &place->newer->older : &places->newest) =
	    place->older;
	*(place->older != NULL ? &place->older->newer : &places->oldest) =
	    place->newer;
	places->n_strangers--;
}

void
place_join(struct places *places, struct place *place, struct str machine)
{
	struct place_host *host = map_get(&places->hosts, machine);

	if (host == NULL) {
		host = mem_zalloc(sizeof(*host));
		host->name = mem_memdup0(machine.p, machine.len);
		IGNORE_RESULT(map_put(&places->hosts, str_from(host->name,
		    machine.len), host));
	}
	host->n++;
	places->n_all++;
	place->host = host;
	if (places->strangers_max != 0)
		stranger_add(places, place);
}

void
place_leave(struct places *places, struct place *place)
{
	struct place_host *host = place->host;

	if (host == NULL)
		return;
	place_keep(places, place);
	place_holds(places, place, 0);
	places->n_all--;
	place->host = NULL;
	if (--host->n != 0)
		return;
	IGNORE_RESULT(map_delete(&places->hosts, str_from_c(host->name)));
	mem_free(host->name);
	mem_free(host);
}

void
place_holds(struct places *places, struct place *place, size_t partial)
{
	places->partial += partial - place->partial;
	place->partial = partial;
}

static bool
is_above(unsigned n, unsigned max)
{
	return max != 0 && n > max;
}

/* The first stranger that said nothing, or else the first; of this one's machine
 * only, where that has too many. */
struct place *
places_crowded(const struct places *places, struct place *place)
{
	bool of_host = is_above(place->host->n, places->host_max);
	struct place *first = NULL, *p;

	if (!of_host && !is_above(places->n_strangers, places->strangers_max) &&
	    !is_above(places->n_all, places->all_max))
		return NULL;
	for (p = places->oldest; p != NULL; p = p->newer) {
		if (p == place || (of_host && p->host != place->host))
			continue;
		if (!p->heard)
			return p;
		if (first == NULL)
			first = p;
	}
	return first != NULL ? first : place;
}

unsigned
net_places(unsigned most, unsigned percent)
{
	struct rlimit files;

	if (getrlimit(RLIMIT_NOFILE, &files) != 0 ||
	    files.rlim_cur == RLIM_INFINITY)
		return most;
	return (unsigned)MIN((rlim_t)most,
	    MAX(files.rlim_cur * percent / 100, (rlim_t)1));
}
