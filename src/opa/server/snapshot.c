/* Worlds: what requests are answered from, and how one follows another.
 *
 * A write copies what it changes, and borrows the rest from the world before. So
 * the memory of those before stays as long as the last that borrows from it; after
 * CHAIN_MAX writes all is copied once, and they are free. */
#include "opa/server/internal.h"

enum { CHAIN_MAX = 200 };

/* -- memory ----------------------------------------------------------------- */

static struct held *
held_new(struct arena *arena, struct held *below)
{
	struct held *held = mem_zalloc(sizeof(*held));

	atomic_init(&held->refs, 1);
	held->arena = arena;
	held->below = below;
	if (below != NULL) {
		atomic_fetch_add(&below->refs, 1);
		held->depth = below->depth + 1;
	}
	return held;
}

static void
held_unref(struct held *held)
{
	while (held != NULL && atomic_fetch_sub(&held->refs, 1) == 1) {
		struct held *below = held->below;

		arena_free(held->arena);
		if (held->release != NULL)
			held->release(held->owner);
		mem_free(held);
		held = below;
	}
}

/* -- worlds ----------------------------------------------------------------- */

struct rego_options
world_options(struct value data)
{
	return (struct rego_options){ .print = true, .host = true,
		.data = data, .data_last = true };
}

static struct world *
world_new(struct held *held, struct rego_policy *policy)
{
	struct world *world = mem_zalloc(sizeof(*world));

	atomic_init(&world->refs, 1);
	world->held = held;
	world->policy = policy;
	world->data = value_object_from(NULL, 0);
	world->arena = arena_new();
	MUST(pthread_mutex_init(&world->tracing, NULL) == 0);
	MUST(pthread_mutex_init(&world->lock, NULL) == 0);
	return world;
}

struct world *
world_now(struct opa *opa)
{
	struct world *world;

	MUST(pthread_mutex_lock(&opa->lock) == 0);
	world = opa->now;
	atomic_fetch_add(&world->refs, 1);
	MUST(pthread_mutex_unlock(&opa->lock) == 0);
	return world;
}

void
world_unref(struct world *world)
{
	struct map_entry *entry;

	if (world == NULL || atomic_fetch_sub(&world->refs, 1) != 1)
		return;
	for (size_t i = 0; (entry = map_next(&world->queries, &i)) != NULL;)
		rego_query_free(entry->data);
	map_fini(&world->queries);
	arena_free(world->arena);
	rego_steady_free(world->own_steady);
	rego_policy_unref(world->traced);
	rego_policy_unref(world->policy);
	MUST(pthread_mutex_destroy(&world->lock) == 0);
	MUST(pthread_mutex_destroy(&world->tracing) == 0);
	held_unref(world->held);
	mem_free(world);
}

static void
world_set(struct opa *opa, struct world *next)
{
	struct world *old;

	MUST(pthread_mutex_lock(&opa->lock) == 0);
	old = opa->now;
	opa->now = next;
	MUST(pthread_mutex_unlock(&opa->lock) == 0);
	world_unref(old);
}

/* -- changes ---------------------------------------------------------------- */

static const char *
copy_text(struct arena *arena, const char *text)
{
	return text == NULL ? NULL : arena_strdup(arena, text);
}

static struct rego_source
source_copy(struct arena *arena, const struct rego_source *from)
{
	struct rego_source source = *from;

	source.file = copy_text(arena, from->file);
	source.text.p = arena_strndup(arena, from->text.p, from->text.len);
	return source;
}

/* All that the world borrows, into one arena of its own. */
static void
world_settle(struct world *world)
{
	struct arena *arena = arena_new();
	struct rego_source *sources = arena_array(arena, world->n_sources,
	    sizeof(*sources));
	struct opa_bundle *bundles = arena_array(arena, world->n_bundles,
	    sizeof(*bundles));

	for (size_t i = 0; i < world->n_sources; i++)
		sources[i] = source_copy(arena, &world->sources[i]);
	for (size_t i = 0; i < world->n_bundles; i++) {
		const struct opa_bundle *from = &world->bundles[i];
		const char **roots = arena_array(arena, from->n_roots,
		    sizeof(*roots));

		for (size_t k = 0; k < from->n_roots; k++)
			roots[k] = copy_text(arena, from->roots[k]);
		bundles[i] = (struct opa_bundle){ copy_text(arena, from->name),
			copy_text(arena, from->revision), roots, from->n_roots };
	}
	world->sources = sources;
	world->bundles = bundles;
	world->data = value_copy(arena, world->data);
	held_unref(world->held);
	world->held = held_new(arena, NULL);
}

void
world_change(struct opa *opa, const struct world *world,
    const struct change *change)
{
	struct world *next = world_new(held_new(change->arena, world->held),
	    change->policy != NULL ? change->policy : world->policy);

	if (change->policy == NULL)
		rego_policy_ref(world->policy);
	next->sources = change->sources != NULL ? change->sources :
						  world->sources;
	next->n_sources = change->sources != NULL ? change->n_sources :
						    world->n_sources;
	next->data = value_defined(change->data) ? change->data : world->data;
	next->bundles = world->bundles;
	next->n_bundles = world->n_bundles;
	next->waits = world->waits;
	if (next->held->depth >= CHAIN_MAX)
		world_settle(next);
	world_set(opa, next);
}

enum err
opa_load(struct opa *opa, const struct opa_parts *parts,
    struct rego_errors *errors)
{
	struct held *held = held_new(NULL, NULL);
	struct rego_options how = world_options(parts->data);
	struct rego_policy *policy = parts->policy;
	struct world *next;
	enum err e = OK;

	held->release = parts->release;
	held->owner = parts->owner;
	if (policy != NULL)
		rego_policy_ref(policy);
	else
		e = rego_compile(parts->sources, parts->n_sources, &how,
		    &policy, errors);
	if (e != OK) {
		held_unref(held);
		return e;
	}
	next = world_new(held, policy);
	next->sources = parts->sources;
	next->n_sources = parts->n_sources;
	if (value_defined(parts->data))
		next->data = parts->data;
	if (parts->policy == NULL)
		next->own_steady = rego_steady_new(policy, next->data);
	next->steady = parts->policy == NULL ? next->own_steady : parts->steady;
	next->bundles = parts->bundles;
	next->n_bundles = parts->n_bundles;
	next->waits = parts->waits;
	MUST(pthread_mutex_lock(&opa->writing) == 0);
	world_set(opa, next);
	MUST(pthread_mutex_unlock(&opa->writing) == 0);
	return OK;
}

struct opa_parts
opa_bundle_parts(struct arena *arena, const char *name,
    const struct bundle *bundle)
{
	static const char *const all[] = { "" };
	struct rego_source *sources = arena_array(arena, bundle->n_policies,
	    sizeof(*sources));
	struct opa_bundle *one = arena_alloc(arena, sizeof(*one));

	for (size_t i = 0; i < bundle->n_policies; i++)
		sources[i] = source_copy(arena, &bundle->sources[i]);
	*one = (struct opa_bundle){ arena_strdup(arena, name),
		copy_text(arena, bundle->revision), all, 1 };
	return (struct opa_parts){ .sources = sources,
		.n_sources = bundle->n_policies, .data = VALUE_UNDEF,
		.bundles = one, .n_bundles = 1 };
}

/* -- queries ---------------------------------------------------------------- */

/* What tells of its evaluation is compiled when it is first asked for. */
enum err
world_policy(struct world *world, const struct rego_options *options,
    struct rego_policy **ret, struct rego_errors *errors)
{
	struct rego_options how = world_options(world->data);
	enum err e = OK;

	*ret = world->policy;
	if (!options->trace)
		return OK;
	how.trace = true;
	MUST(pthread_mutex_lock(&world->tracing) == 0);
	if (world->traced == NULL)
		e = rego_compile(world->sources, world->n_sources, &how,
		    &world->traced, errors);
	*ret = world->traced;
	MUST(pthread_mutex_unlock(&world->tracing) == 0);
	return e;
}

/* Two who prepare the same at once: the second one's is not kept. */
static bool
world_keep(struct world *world, struct str text, struct rego_query *query)
{
	bool room;

	MUST(pthread_mutex_lock(&world->lock) == 0);
	room = world->queries.n < OPA_QUERIES_MAX &&
	    !map_has(&world->queries, text);
	if (room)
		IGNORE_RESULT(map_put(&world->queries, str_from(arena_strndup(
		    world->arena, text.p, text.len), text.len), query));
	MUST(pthread_mutex_unlock(&world->lock) == 0);
	return room;
}

struct rego_query *
world_find(struct world *world, struct str text)
{
	struct rego_query *query;

	MUST(pthread_mutex_lock(&world->lock) == 0);
	query = map_get(&world->queries, text);
	MUST(pthread_mutex_unlock(&world->lock) == 0);
	return query;
}

enum err
world_prepare(struct world *world, struct str text,
    const struct rego_options *options, bool *kept, struct rego_query **ret,
    struct rego_errors *errors)
{
	struct rego_policy *policy;
	enum err e;

	e = world_policy(world, options, &policy, errors);
	if (e == OK)
		e = rego_prepare(policy, text, options, ret, errors);
	if (e == OK && *kept)
		*kept = world_keep(world, text, *ret);
	return e;
}

/* -- all of it -------------------------------------------------------------- */

struct opa *
opa_new(const struct opa_config *config)
{
	struct opa *opa = mem_zalloc(sizeof(*opa));
	struct arena *arena = arena_new();
	struct rego_errors errors = { .arena = arena };
	const struct opa_parts nothing = { .data = VALUE_UNDEF };

	opa->config = *config;
	reply_make_id(opa->id);
	MUST(pthread_mutex_init(&opa->lock, NULL) == 0);
	MUST(pthread_mutex_init(&opa->writing, NULL) == 0);
	MUST(opa_load(opa, &nothing, &errors) == OK);
	arena_free(arena);
	return opa;
}

void
opa_free(struct opa *opa)
{
	if (opa == NULL)
		return;
	world_unref(opa->now);
	MUST(pthread_mutex_destroy(&opa->writing) == 0);
	MUST(pthread_mutex_destroy(&opa->lock) == 0);
	mem_free(opa);
}
