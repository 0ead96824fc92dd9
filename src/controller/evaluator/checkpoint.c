/* What stood in regions, once a minute. Most of it stays as it is from one minute to the
 * next, and is told once in an hour. */
#include "controller/evaluator/checkpoint.h"

#include "api/row/row.h"

struct told { /* of a target, or of a region */
	uint64_t sum;
	char name[];
};

/* One row on its way. */
struct minute {
	struct value_pair observed[MINUTES_TARGETS_MAX];
	struct value_pair queried[MINUTES_TARGETS_MAX];
	uint32_t n, n_queried;
};

void
minutes_clear(struct minutes *minutes)
{
	struct map_entry *e;

	for (size_t i = 0; (e = map_next(&minutes->told, &i)) != NULL;)
		mem_free(e->data);
	map_fini(&minutes->told);
	*minutes = (struct minutes){ .last_s = minutes->last_s };
}

/* Is it another value than the one that was told last? From now on it is that. */
static bool
is_news(struct minutes *minutes, struct str name, struct value v)
{
	struct told *told = map_get(&minutes->told, name);
	struct buf bytes = { 0 };
	uint64_t sum;

	value_to_msgpack(v, &bytes);
	sum = hash_bytes(bytes.data, bytes.len);
	buf_fini(&bytes);
	if (told != NULL && told->sum == sum)
		return false;
	if (told == NULL) {
		told = mem_zalloc(sizeof(*told) + name.len + 1);
		memcpy(told->name, name.p, name.len);
		IGNORE_RESULT(map_put(&minutes->told, str_from(told->name, name.len),
			    told));
	}
	told->sum = sum;
	return true;
}

static struct value
observed_parts(struct arena *arena, const struct pipeline_observed *observed)
{
	struct value *parts = arena_array(arena, 2, sizeof(*parts));

	if (!observed->known)
		return VALUE_NIL;
	parts[0] = value_int(observed->replicas);
	parts[1] = observed->ready_known ? value_int(observed->ready) :
					   VALUE_NIL;
	return value_array(parts, 2);
}

static struct value
row_of(struct arena *arena, const struct minutes_region *region,
    int64_t tick_ns, bool whole, struct minute *minute)
{
	struct value row = ROW_WRITE(arena, checkpoint,
	    .region = value_string_c(region->name), .tick = value_int(tick_ns),
	    .version = value_number_from_u64(arena, region->version),
	    .external = row_text(str_from_c(region->external)),
	    .whole = whole ? value_bool(true) : VALUE_UNDEF,
	    .observed = value_object_from(arena_memdup(arena, minute->observed,
					      minute->n *
						  sizeof(*minute->observed)),
		minute->n),
	    .queried = minute->n_queried == 0 ?
		VALUE_UNDEF :
		value_object_from(arena_memdup(arena, minute->queried,
				      minute->n_queried *
					  sizeof(*minute->queried)),
		    minute->n_queried));

	minute->n = minute->n_queried = 0;
	return row;
}

static void
add_target(struct minutes *minutes, const struct minutes_target *target,
    struct minute *minute, struct arena *arena)
{
	struct value both[] = { observed_parts(arena, target->observed),
		value_defined(target->queried) ? target->queried : VALUE_NIL };

	if (!is_news(minutes, target->key, value_array(both, ARRAY_LEN(both))))
		return;
	minute->observed[minute->n++] = (struct value_pair){
		value_string(target->key), both[0]
	};
	if (value_defined(target->queried))
		minute->queried[minute->n_queried++] = (struct value_pair){
			value_string(target->key), both[1]
		};
}

struct value
minutes_rows(struct minutes *minutes, int64_t tick_ns,
    const struct minutes_region regions[], size_t n_regions,
    const struct minutes_target targets[], size_t n_targets,
    struct arena *arena)
{
	int64_t tick_s = tick_ns / NS_PER_S;
	struct minute *minute;
	VEC(struct value) rows = { 0 };
	bool whole;

	if (tick_s / MINUTES_S == minutes->last_s / MINUTES_S)
		return value_array(NULL, 0);
	whole = tick_s / MINUTES_WHOLE_S != minutes->whole_s / MINUTES_WHOLE_S;
	if (whole)
		minutes_clear(minutes);
	minutes->last_s = tick_s;
	minutes->whole_s = whole ? tick_s : minutes->whole_s;
	minute = arena_zalloc(arena, sizeof(*minute));
	for (size_t r = 0; r < n_regions; r++) {
		const struct minutes_region *region = &regions[r];
		struct str name = str_from_c(region->name);
		struct value policy[] = { value_number_from_u64(arena,
					      region->version),
			value_string_c(region->external) };
		bool news = is_news(minutes, name, value_array(policy, 2));

		for (size_t i = 0; i < n_targets; i++) {
			if (!str_is_below(targets[i].key, name))
				continue;
			if (minute->n == MINUTES_TARGETS_MAX)
				avec_push(arena, &rows,
				    row_of(arena, region, tick_ns, whole,
					minute));
			add_target(minutes, &targets[i], minute, arena);
		}
		if (news || minute->n != 0)
			avec_push(arena, &rows,
			    row_of(arena, region, tick_ns, whole, minute));
	}
	return value_array(rows.items, rows.n);
}
