/* Parses and validates the settings of guards and breakers into layers, and
 * applies the layers over the defaults. settings.def lists them. */
#include "base/deprecated.h"
#include "decision/internal.h"

static const struct setting_info table[] = {
#define TARGET(name, unit, initial, min, max, help) \
	{ ROW_TARGET, #name, unit, help, NULL, false, initial, min, max },
#define TARGET_CHOICE(name, words, initial, help) \
	{ ROW_TARGET, #name, "word", help, words, false, initial, 0, 0 },
#define TARGET_LIST(name, help) \
	{ ROW_TARGET, #name, "list", help, NULL, true, 0, 0, 0 },
#define CIRCUIT(name, unit, initial, min, max, help) \
	{ ROW_CIRCUIT, #name, unit, help, NULL, false, initial, min, max },
#define CIRCUIT_CHOICE(name, words, initial, help) \
	{ ROW_CIRCUIT, #name, "word", help, words, false, initial, 0, 0 },
#include "decision/settings/settings.def"
};

/* The offset of each setting in its struct. */
static const size_t offsets[] = {
#define TARGET(name, unit, initial, min, max, help) \
	offsetof(struct scale_settings, name),
#define TARGET_CHOICE(name, words, initial, help) \
	offsetof(struct scale_settings, name),
#define TARGET_LIST(name, help) offsetof(struct scale_settings, name),
#define CIRCUIT(name, unit, initial, min, max, help) \
	offsetof(struct breaker_settings, name),
#define CIRCUIT_CHOICE(name, words, initial, help) \
	offsetof(struct breaker_settings, name),
#include "decision/settings/settings.def"
};

const struct setting_info *
setting_table(size_t *ret_n)
{
	*ret_n = ARRAY_LEN(table);
	return table;
}

/* Unknown names */

static enum err
unknown(struct str name, enum row_object kind, struct diag *diag)
{
	struct nearest nearest;

	nearest_init(&nearest, name);
	for (size_t i = 0; i < ARRAY_LEN(table); i++)
		if (table[i].kind == kind)
			nearest_try(&nearest, str_from_c(table[i].name));
	return nearest_fail(&nearest, kind == ROW_CIRCUIT ?
	    "circuit setting" :
	    "target setting", diag);
}

/* Scalar values */

static enum err
choice_parse(const struct setting_info *s, struct value v, int64_t *ret,
    struct diag *diag)
{
	struct str choice = v.tag == VALUE_STRING ? value_str(v) : STR("");
	struct str rest = str_from_c(s->choices);
	struct diag cause = { 0 };
	struct nearest nearest;

	nearest_init(&nearest, choice);
	for (int64_t i = 0; rest.len != 0; i++) {
		ptrdiff_t bar = str_find(rest, STR("|"), 0);
		struct str known = str_from(rest.p,
		    bar < 0 ? rest.len : (size_t)bar);

		if (str_eq(choice, known)) {
			*ret = i;
			return OK;
		}
		nearest_try(&nearest, known);
		rest.p += known.len + (bar >= 0);
		rest.len -= known.len + (bar >= 0);
	}
	IGNORE_RESULT(nearest_fail(&nearest, "value", &cause));
	return err_set(diag, ERR_INVAL, "%s (%s): %s", s->name, s->choices,
	    cause.text);
}

/* Converts an integer, or a duration such as "5m" if the setting is a time. */
static bool
to_number(const char *unit, struct value v, int64_t *ret)
{
	if (v.tag == VALUE_STRING)
		return (strcmp(unit, "s") == 0 || strcmp(unit, "ms") == 0) &&
		    clock_parse_duration_in(value_str(v), unit, ret);
	return value_is_number(v) && value_to_int64(v, ret);
}

static enum err
number_parse(const struct setting_info *s, struct value v, int64_t *ret,
    struct diag *diag)
{
	int64_t n;

	if (!to_number(s->unit, v, &n) || n < s->min ||
	    n > s->max)
		return err_set(diag, ERR_INVAL, "%s: expected an integer from "
		    "%lld to %lld (%s)", s->name, (long long)s->min,
		    (long long)s->max, s->unit);
	*ret = n;
	return OK;
}

/* Layers */

/* Returns the setting's index, or ARRAY_LEN(table) if it is unknown. */
static size_t
setting_find(struct str name, enum row_object kind)
{
	size_t i = 0;

	while (i < ARRAY_LEN(table) &&
	    (table[i].kind != kind || !str_eq_c(name, table[i].name)))
		i++;
	return i;
}

static enum err
layer_set(struct setting_layer *layer, enum row_object kind,
    const struct value_pair *pair, struct diag *diag)
{
	const struct setting_info *s;
	struct setting_set set;
	struct diag cause = { 0 };
	size_t i;
	enum err e;

	if (pair->key.tag != VALUE_STRING)
		return err_set(diag, ERR_INVAL, "settings: keys must be strings");
	i = setting_find(deprecated_use(DEPRECATED_SETTING,
	    value_str(pair->key)), kind);
	if (i == ARRAY_LEN(table))
		return unknown(value_str(pair->key), kind, diag);
	s = &table[i];
	if (s->list) {
		e = setting_list_read(layer, s->name, pair->val, &cause);
		return e == OK ? OK : err_set(diag, e, "%s%s", s->name,
		    cause.text);
	}
	set.offset = offsets[i];
	e = s->choices != NULL ? choice_parse(s, pair->val, &set.n, diag) :
	    number_parse(s, pair->val, &set.n, diag);
	if (e == OK)
		avec_push(layer->arena, &layer->sets, set);
	return e;
}

/* Pairs of settings in which the first must not exceed the second within a layer. */
static const struct {
	enum row_object kind;
	const char *less, *more, *unit;
} pairs[] = {
	{ ROW_TARGET, "min", "max", "" },
	{ ROW_TARGET, "short_window_s", "window_s", "s" },
	{ ROW_CIRCUIT, "open_ms", "max_open_ms", "ms" },
};

static enum err
pairs_check(enum row_object kind, struct value map, struct diag *diag)
{
	for (size_t i = 0; i < ARRAY_LEN(pairs); i++) {
		const struct value *less = value_object_find(map,
		    pairs[i].less);
		const struct value *more = value_object_find(map,
		    pairs[i].more);
		int64_t low, high;

		/* A max_open_ms of 0 means unset. */
		if (pairs[i].kind == kind && less != NULL && more != NULL &&
		    to_number(pairs[i].unit, *less, &low) &&
		    to_number(pairs[i].unit, *more, &high) && low > high &&
		    (kind == ROW_TARGET || high != 0))
			return err_set(diag, ERR_INVAL, "%s must not exceed %s",
			    pairs[i].less, pairs[i].more);
	}
	return OK;
}

/* Rejects a map that has a setting under both its name and its deprecated alias. */
static enum err
aliases_check(struct value map, struct diag *diag)
{
	for (uint32_t i = 0; map.tag == VALUE_OBJECT && i < map.len; i++) {
		const struct deprecated_name *alias = deprecated_find(
		    DEPRECATED_SETTING, value_str(map.pairs[i].key));

		if (alias != NULL && value_object_find(map, alias->new_name) != NULL)
			return err_set(diag, ERR_INVAL,
			    "%s is a deprecated alias of %s: set only one of them",
			    alias->old_name, alias->new_name);
	}
	return OK;
}

enum err
setting_layer_new(enum row_object kind, struct value map,
    struct setting_layer **ret, struct diag *diag)
{
	struct setting_layer *layer;
	enum err e = OK;

	if (value_defined(map) && map.tag != VALUE_NULL &&
	    map.tag != VALUE_OBJECT)
		return err_set(diag, ERR_INVAL, "settings: expected an object");
	layer = mem_zalloc(sizeof(*layer));
	layer->arena = arena_new();
	for (uint32_t k = 0; e == OK && map.tag == VALUE_OBJECT &&
	    k < map.len; k++)
		e = layer_set(layer, kind, &map.pairs[k], diag);
	if (e == OK)
		e = pairs_check(kind, map, diag);
	if (e == OK)
		e = aliases_check(map, diag);
	if (e != OK) {
		setting_layer_free(layer);
		return e;
	}
	*ret = layer;
	return OK;
}

void
setting_layer_free(struct setting_layer *layer)
{
	if (layer == NULL)
		return;
	for (size_t i = 0; i < layer->zones.n; i++)
		tz_free(layer->zones.items[i]);
	arena_free(layer->arena);
	mem_free(layer);
}

static int64_t *
setting_at(void *settings, size_t offset)
{
	return (int64_t *)(void *)((char *)settings + offset);
}

static void
settings_apply(void *settings, const struct setting_layer *layer)
{
	for (size_t i = 0; i < layer->sets.n; i++)
		*setting_at(settings,
		    layer->sets.items[i].offset) = layer->sets.items[i].n;
}

/* Defaults and layering */

/* CPU utilization is inversely proportional to the replica count. */
static const struct scale_metric default_metrics[] = {
	{ .name = { "cpu_avg", 7 }, .inverse = true },
};

static const struct scale_settings scale_initial = {
#define TARGET(name, unit, initial, min, max, help) .name = (initial),
#define TARGET_CHOICE(name, words, initial, help) .name = (initial),
#include "decision/settings/settings.def"
	.metrics = { default_metrics, ARRAY_LEN(default_metrics) },
};
static const struct breaker_settings breaker_initial = {
#define CIRCUIT(name, unit, initial, min, max, help) .name = (initial),
#define CIRCUIT_CHOICE(name, words, initial, help) .name = (initial),
#include "decision/settings/settings.def"
};

void
scale_settings_init(struct scale_settings *settings)
{
	*settings = scale_initial;
}

void
breaker_settings_init(struct breaker_settings *settings)
{
	*settings = breaker_initial;
}

void
scale_settings_apply(struct scale_settings *settings,
    const struct setting_layer *layer)
{
	if (layer == NULL)
		return;
	settings_apply(settings, layer);
#define TARGET_LIST(name, help) \
	if (layer->has_##name) \
		settings->name = layer->name;
#include "decision/settings/settings.def"
}

void
breaker_settings_apply(struct breaker_settings *settings,
    const struct setting_layer *layer)
{
	if (layer != NULL)
		settings_apply(settings, layer);
}
