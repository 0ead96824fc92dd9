/* Counts of a scrape, given out evenly until the next one is due. */
#include "metrics/collect/internal.h"

enum { FLOW_NAMES_MAX = 1000 }; /* of one source */

static const size_t counters[] = {
	offsetof(struct signal_sums, requests),
	offsetof(struct signal_sums, errors),
	offsetof(struct signal_sums, slow),
	offsetof(struct signal_sums, rejected),
	offsetof(struct signal_sums, health),
};

struct stream { /* to one target or circuit */
	char *id; /* "c NAME" or "t NAME" */
	size_t id_len;
	struct buf endpoint; /* its name, as of that `since` of the tally */
	unsigned since;
	unsigned left; /* seconds */
	struct signal_sums sums; /* counts still to be given, and gauges */
	bool has_replicas, has_ready;
	uint64_t replicas, ready;
	/* Of the scrape in hand, and whether that has begun. Names are the
	 * rules'. */
	struct signal_gauge gauges[SIGNAL_GAUGES_MAX];
	size_t n_gauges;
	unsigned gauges_left; /* seconds: nobody says them any more then */
	bool given;
};

struct tally {
	const struct source_owner *owner;
	const char *source;
	const struct source_place *place;
	unsigned since; /* counts the processes that were there */
	struct map streams;
	struct buf id;
};

static uint64_t *
counter_of(struct signal_sums *sums, size_t i)
{
	return (uint64_t *)(void *)((char *)sums + counters[i]);
}

static struct stream *
stream_of(struct tally *tally, const struct source_take *take)
{
	struct stream *stream;

	buf_clear(&tally->id);
	buf_add_c(&tally->id, take->object == ROW_CIRCUIT ? "c " : "t ");
	buf_add_str(&tally->id, take->name);
	stream = map_get(&tally->streams, buf_str(&tally->id));
	if (stream != NULL || tally->streams.n >= FLOW_NAMES_MAX)
		return stream;
	stream = mem_zalloc(sizeof(*stream));
	stream->id = mem_memdup0(tally->id.data, tally->id.len);
	stream->id_len = tally->id.len;
	IGNORE_RESULT(map_put(&tally->streams, str_from(stream->id, stream->id_len),
	    stream));
	return stream;
}

static enum row_object
object_of(const struct stream *stream)
{
	return stream->id[0] == 'c' ? ROW_CIRCUIT : ROW_TARGET;
}

/* Where what is said of the target or circuit comes from. */
static struct str
endpoint_of(const struct tally *tally, struct stream *stream)
{
	if (tally->place != NULL && stream->since != tally->since) {
		source_endpoint(tally->place, object_of(stream),
		    str_from(stream->id + 2, stream->id_len - 2),
		    &stream->endpoint);
		stream->since = tally->since;
	}
	return buf_str(&stream->endpoint);
}

/* Several samples of one scrape are parts of one number; with one that is not
 * known (below zero) the whole is not. */
static double
gauge_sum(double so_far, double part)
{
	return so_far < 0 || part < 0 ? MIN(so_far, part) : so_far + part;
}

static void
gauges_add(struct stream *stream, const struct source_take *take,
    unsigned seconds)
{
	if (take->n_gauges == 0)
		return;
	if (stream->given)
		stream->n_gauges = 0;
	stream->given = false;
	stream->gauges_left = seconds;
	for (size_t i = 0; i < take->n_gauges; i++) {
		size_t k;

		for (k = 0; k < stream->n_gauges; k++)
			if (str_eq(stream->gauges[k].name,
			    take->gauges[i].name))
				break;
		if (k == SIGNAL_GAUGES_MAX)
			continue;
		if (k == stream->n_gauges)
			stream->gauges[stream->n_gauges++] =
			    (struct signal_gauge){ take->gauges[i].name, 0 };
		stream->gauges[k].value = gauge_sum(stream->gauges[k].value,
		    take->gauges[i].value);
	}
}

bool
tally_put(struct tally *tally, const struct source_take *take, unsigned seconds)
{
	struct stream *stream = stream_of(tally, take);
	struct signal_sums sums = take->sums;
	size_t i;

	seconds = MAX(seconds, 1);
	if (stream == NULL)
		return false;
	stream->left = MAX(stream->left, seconds);
	for (i = 0; i < ARRAY_LEN(counters); i++)
		*counter_of(&stream->sums, i) += *counter_of(&sums, i);
	stream->sums.cpu_sum += sums.cpu_sum;
	stream->sums.cpu_n += sums.cpu_n;
	stream->sums.memory_sum += sums.memory_sum;
	stream->sums.memory_n += sums.memory_n;
	stream->has_replicas |= take->has_replicas;
	stream->replicas += take->replicas;
	stream->has_ready |= take->has_ready;
	stream->ready += take->ready;
	gauges_add(stream, take, seconds);
	if (take->n_latency + take->neutral != 0) {
		struct source_take now = *take;

		now.sums = (struct signal_sums){ 0 };
		now.has_replicas = now.has_ready = false;
		now.n_gauges = 0;
		now.endpoint = endpoint_of(tally, stream);
		IGNORE_RESULT(!tally->owner->take(tally->owner->arg, &now));
	}
	return true;
}

void
tally_add(struct tally *tally, const struct source_take *take, unsigned seconds)
{
	source_count(tally->owner, tally->source,
	    tally_put(tally, take, seconds) ? SOURCE_USED : SOURCE_LIMIT);
}

/* The share of this second: the same part of each counter, so that errors are
 * never more than requests where they were not before; gauges whole, those with
 * a name each second anew. */
static void
stream_share(struct stream *stream, struct source_take *take)
{
	size_t i;

	if (stream->gauges_left == 0)
		stream->n_gauges = 0;
	else
		stream->gauges_left--;
	take->sums = stream->sums;
	take->has_replicas = stream->has_replicas;
	take->replicas = stream->replicas;
	take->has_ready = stream->has_ready;
	take->ready = stream->ready;
	take->gauges = stream->gauges;
	take->n_gauges = stream->n_gauges;
	stream->given = true;
	for (i = 0; i < ARRAY_LEN(counters); i++) {
		uint64_t *rest = counter_of(&stream->sums, i);
		uint64_t n = (*rest + stream->left - 1) / stream->left;

		*counter_of(&take->sums, i) = n;
		*rest -= n;
	}
	stream->sums.cpu_n = stream->sums.memory_n = 0;
	stream->sums.cpu_sum = stream->sums.memory_sum = 0;
	stream->has_replicas = stream->has_ready = false;
	stream->replicas = stream->ready = 0;
	stream->left--;
}

static void
stream_free(struct stream *stream)
{
	mem_free(stream->id);
	buf_fini(&stream->endpoint);
	mem_free(stream);
}

void
tally_poll(struct tally *tally)
{
	struct map_entry *e;
	size_t i = 0;

	while ((e = map_next(&tally->streams, &i)) != NULL) {
		struct stream *stream = e->data;
		struct source_take take = {
			.object = object_of(stream),
			.name = str_from(stream->id + 2, stream->id_len - 2),
			.endpoint = endpoint_of(tally, stream),
		};

		if (stream->left != 0) {
			stream_share(stream, &take);
			if (!tally->owner->take(tally->owner->arg, &take))
				source_count(tally->owner, tally->source,
				    SOURCE_UNKNOWN);
			continue;
		}
		IGNORE_RESULT(map_delete(&tally->streams, e->key));
		stream_free(stream);
	}
}

void
tally_from(struct tally *tally, const struct source_place *place)
{
	tally->place = place;
	tally->since++;
}

struct tally *
tally_new(const struct source_owner *owner, const char *source)
{
	struct tally *tally = mem_zalloc(sizeof(*tally));

	tally->owner = owner;
	tally->source = source;
	return tally;
}

void
tally_free(struct tally *tally)
{
	struct map_entry *e;
	size_t i = 0;

	if (tally == NULL)
		return;
	while ((e = map_next(&tally->streams, &i)) != NULL)
		stream_free(e->data);
	map_fini(&tally->streams);
	buf_fini(&tally->id);
	mem_free(tally);
}
