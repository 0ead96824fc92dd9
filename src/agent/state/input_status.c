/* Small tables with expiry: metric sources, the names of unknown objects, and refusals. */
#include "agent/state/input_status.h"

#include "api/node_status.h"
#include "base/log.h"
#include "base/redact.h"
#include "net/http/http.h"

enum {
	TEXT_BYTES_MAX = 160,
	UNKNOWN_MAX = 5, /* They serve as examples. */
	LIMITED_LISTED_MAX = 16, /* About 100 bytes each, which leaves room for the sources. */
	LIMITED_MAX = 1024, /* Each limit for each namespace of a node with a hundred pods. */
	ENTRY_TTL_S = 75, /* This exceeds the longest polling interval. */
	ENTRY_OVERHEAD = 20, /* Bytes of an encoded entry besides its texts. */
	LISTS_OVERHEAD = 80,
	PASSIVE_LISTED_MAX = 5, /* At most 340 bytes each. */
};

struct input {
	char *name, *error; /* `error` may be NULL. */
	enum row_object kind; /* Of an unknown object. */
	char *namespace; /* Of a refusal. */
	unsigned age_s;
};

struct input_status {
	struct state_cache *cache;
	struct map sources, unknown; /* The configuration limits the sources. */
	struct map limited; /* By the text of the refusal. */
	struct map unusable; /* Its names are constants. */
	struct ratelimited_warning full_warning;
};

struct input_status *
input_status_new(struct state_cache *cache)
{
	struct input_status *inputs = mem_zalloc(sizeof(*inputs));

	inputs->cache = cache;
	return inputs;
}

/* Ages the entries by `seconds`, and removes those that have expired. */
static void
expire(struct map *map, unsigned seconds)
{
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(map, &i)) != NULL;) {
		struct input *input = entry->data;

		input->age_s += seconds;
		if (input->age_s < ENTRY_TTL_S)
			continue;
		(void)map_delete(map, entry->key);
		mem_free(input->name);
		mem_free(input->error);
		mem_free(input->namespace);
		mem_free(input);
	}
}

void
input_status_clear(struct input_status *inputs)
{
	expire(&inputs->sources, ENTRY_TTL_S);
	expire(&inputs->unknown, ENTRY_TTL_S);
}

void
input_status_free(struct input_status *inputs)
{
	input_status_clear(inputs);
	expire(&inputs->limited, ENTRY_TTL_S);
	map_fini(&inputs->limited);
	expire(&inputs->unusable, ENTRY_TTL_S);
	map_fini(&inputs->unusable);
	map_fini(&inputs->sources);
	map_fini(&inputs->unknown);
	mem_free(inputs);
}

static struct input *
touch(struct map *map, struct str name)
{
	struct input *input = map_get(map, name);

	if (input == NULL) {
		input = mem_zalloc(sizeof(*input));
		input->name = mem_memdup0(name.p, name.len);
		(void)map_put(map, str_from(input->name, name.len), input);
	}
	input->age_s = 0;
	return input;
}

void
input_status_set_source(struct input_status *inputs, const char *name, const char *error)
{
	struct input *input = touch(&inputs->sources, str_from_c(name));

	mem_free(input->error);
	input->error = error == NULL ? NULL : mem_strdup(error);
	if (error != NULL)
		(void)redact_urls(input->error);
}

void
input_status_set_unusable(struct input_status *inputs, const char *name, const char *error)
{
	struct input *input = map_get(&inputs->unusable, str_from_c(name));

	if (error != NULL) {
		input = touch(&inputs->unusable, str_from_c(name));
		mem_free(input->error);
		input->error = mem_strdup(error);
	} else if (input != NULL) {
		input->age_s = ENTRY_TTL_S;
		expire(&inputs->unusable, 0);
	}
}

void
input_status_add_unknown(struct input_status *inputs, enum row_object kind, struct str name)
{
	/* Before the first state has arrived, every name is unknown. */
	if (name.len != 0 && state_cache_timeline(inputs->cache) != 0 &&
	    (inputs->unknown.n < UNKNOWN_MAX || map_get(&inputs->unknown, name) != NULL))
		touch(&inputs->unknown, name)->kind = kind;
}

/* Records and logs a refusal at a limit. `namespace` may be empty, and `text` says why. */
static void
on_refusal(void *data, struct str namespace, const char *text)
{
	struct input_status *inputs = data;
	struct input *input;

	if (inputs->limited.n == LIMITED_MAX && !map_has(&inputs->limited, str_from_c(text))) {
		log_warn_ratelimited(&inputs->full_warning,
		    "applications exceed more limits than are tracked: cause=%s", text);
		return;
	}
	input = touch(&inputs->limited, str_from_c(text));
	if (input->namespace == NULL) {
		input->namespace = mem_memdup0(namespace.p, namespace.len);
		log_warn("applications exceed a limit: cause=%s", text);
	}
}

struct share_observer
input_status_share_observer(struct input_status *inputs)
{
	return (struct share_observer){ on_refusal, inputs };
}

void
input_status_poll(struct input_status *inputs)
{
	struct map_entry *entry;
	struct str key;

	for (size_t i = 0; (entry = map_next(&inputs->unknown, &i)) != NULL;) {
		struct input *input = entry->data;

		if (input->kind == ROW_CIRCUIT ?
			state_cache_find_circuit(inputs->cache, entry->key, &key)->known :
			state_cache_find_target(inputs->cache, entry->key, &key)->known)
			input->age_s = ENTRY_TTL_S;
	}
	expire(&inputs->sources, 1);
	expire(&inputs->unknown, 1);
	expire(&inputs->limited, 1);
	expire(&inputs->unusable, 1);
}

struct value
input_status_text(struct arena *arena, struct str text)
{
	char *copy = arena_strndup(arena, text.p, MIN(text.len, (size_t)TEXT_BYTES_MAX));

	utf8_sanitize(copy);
	return value_string_c(copy);
}

struct listing {
	struct arena *arena;
	size_t bytes, n_omitted;
	VEC(struct value) items;
};

static void
list_input(struct listing *out, struct str name_text, const char *error_text)
{
	struct value name = input_status_text(out->arena, name_text);
	struct value error = error_text == NULL ?
	    VALUE_UNDEF :
	    input_status_text(out->arena, str_from_c(error_text));

	out->bytes += name.len + error.len + ENTRY_OVERHEAD;
	if (out->bytes > NODE_STATUS_BYTES_MAX)
		out->n_omitted++;
	else
		avec_push(out->arena, &out->items,
		    OBJECT(out->arena, { "name", name }, { "error", error }));
}

static void
list_inputs(struct listing *out, const struct map *map, bool failing)
{
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(map, &i)) != NULL;) {
		const struct input *input = entry->data;

		if ((input->error != NULL) == failing)
			list_input(out, entry->key, input->error);
	}
}

/* Lists one refusal of each namespace before any other, so that none hides another's. */
static void
list_refusals(struct listing *out, const struct map *refusals)
{
	struct map first = { 0 }; /* By namespace. */
	struct map_entry *entry;
	size_t n = 0;

	for (int pass = 0; pass < 2; pass++)
		for (size_t i = 0; (entry = map_next(refusals, &i)) != NULL;) {
			struct input *input = entry->data;
			struct str namespace = str_from_c(input->namespace);

			if (!map_has(&first, namespace))
				(void)map_put(&first, namespace, input);
			if ((map_get(&first, namespace) == input) == (pass == 0) &&
			    n++ < LIMITED_LISTED_MAX)
				list_input(out, entry->key, NULL);
		}
	if (n > LIMITED_LISTED_MAX)
		list_input(out, STR("further limits are reached, which its log names"), NULL);
	map_fini(&first);
}

static void
list_passive(struct listing *out, const struct state_cache *cache)
{
	const char *reason;
	struct str key;
	size_t n = 0;

	for (size_t i = 0; (reason = state_cache_next_passive(cache, &i, &key)) != NULL;)
		if (n++ < PASSIVE_LISTED_MAX)
			list_input(out, key, reason);
	if (n > PASSIVE_LISTED_MAX)
		list_input(out, STR("further objects"),
		    arena_printf(out->arena, "%zu more have an unknown value, which its log names",
			n - PASSIVE_LISTED_MAX));
}

/* Returns an empty listing that continues the budget of `previous`. */
static struct listing
listing_after(const struct listing *previous)
{
	return (struct listing){
		.arena = previous->arena, .bytes = previous->bytes, .n_omitted = previous->n_omitted
	};
}

struct value
input_status_describe(const struct input_status *inputs, struct value status, struct arena *arena)
{
	struct listing unusable = { .arena = arena }, unknown, limited, sources;
	struct buf encoded = { 0 };

	value_to_msgpack(status, &encoded);
	unusable.bytes = encoded.len + LISTS_OVERHEAD;
	buf_fini(&encoded);
	list_inputs(&unusable, &inputs->unusable, true);
	list_passive(&unusable, inputs->cache);
	unknown = listing_after(&unusable);
	list_inputs(&unknown, &inputs->unknown, false);
	limited = listing_after(&unknown);
	list_refusals(&limited, &inputs->limited);
	sources = listing_after(&limited);
	list_inputs(&sources, &inputs->sources, true);
	list_inputs(&sources, &inputs->sources, false);
	return value_merge(arena, status,
	    OBJECT(arena, { "sources", value_array(sources.items.items, sources.items.n) },
		{ "unknown", value_array(unknown.items.items, unknown.items.n) },
		{ "limited", value_array(limited.items.items, limited.items.n) },
		{ "unusable",
		    unusable.items.n == 0 ? VALUE_UNDEF :
					    value_array(unusable.items.items, unusable.items.n) },
		{ "omitted", wire_u64(arena, sources.n_omitted) }));
}
