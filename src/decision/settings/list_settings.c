/* The settings and rollout rules that are lists or maps: their parsers and JSON Schemas. An error
 * message starts with the position in the list, as in [0].from: ... */
#include <assert.h>

#include "decision/internal.h"

static const char *const day_names[] = { "sun", "mon", "tue", "wed", "thu", "fri", "sat" };
enum { ALL_DAYS = (1 << ARRAY_LEN(day_names)) - 1, DAY_MIN = 24 * 60 };

enum {
	CANARY_MAX = 64, /* Entries of canary_objects. */
	CANARY_NAME_MAX = 200, /* Bytes per entry. */
	CANARY_LABELS_MAX = 16,
};
static_assert(SETTING_LIST_MAX == 32 && SETTING_NAME_MAX == 128 && SCALE_REPLICAS_MAX == 100000 &&
	CANARY_MAX == 64 && CANARY_NAME_MAX == 200 && CANARY_LABELS_MAX == 16,
    "the schemas state these limits");

/* The valid keys of one entry. */
struct keys {
	const char *const *names;
	size_t n;
};

static enum err
keys_check(struct value row, const struct keys *keys, struct diag *diag)
{
	if (row.tag != VALUE_OBJECT)
		return err_set(diag, ERR_INVAL, ": expected an object, got %s",
		    value_type_name(row));
	for (uint32_t k = 0; k < row.len; k++) {
		struct value key = row.pairs[k].key;
		struct str name = key.tag == VALUE_STRING ? value_str(key) : STR("");
		struct nearest nearest;
		struct diag cause = { 0 };
		size_t i;

		nearest_init(&nearest, name);
		for (i = 0; i < keys->n && !str_eq_c(name, keys->names[i]); i++)
			nearest_try(&nearest, str_from_c(keys->names[i]));
		if (i < keys->n)
			continue;
		IGNORE_RESULT(nearest_fail(&nearest, "key", &cause));
		return err_set(diag, ERR_INVAL, ": %s", cause.text);
	}
	return OK;
}

static struct value
get(struct value row, const char *name)
{
	const struct value *v = value_object_get_c(row, name);

	return v == NULL ? VALUE_UNDEF : *v;
}

/* Copies a name into the layer. Returns ERR_INVAL unless it is a short,
 * non-empty string. */
static enum err
name_read(struct setting_layer *layer, struct value v, struct str *ret, struct diag *diag)
{
	if (v.tag != VALUE_STRING || v.len == 0 || v.len > SETTING_NAME_MAX)
		return err_set(diag, ERR_INVAL, ": expected a name of at most %d bytes",
		    SETTING_NAME_MAX);
	*ret = str_from(arena_strndup(layer->arena, v.text, v.len), v.len);
	return OK;
}

static enum err
size_check(struct value v, enum value_tag tag, const char *expected, struct diag *diag)
{
	if (v.tag != tag)
		return err_set(diag, ERR_INVAL, ": expected %s, got %s", expected,
		    value_type_name(v));
	if (v.len > SETTING_LIST_MAX)
		return err_set(diag, ERR_INVAL, ": has %u entries; the limit is %d", v.len,
		    SETTING_LIST_MAX);
	return OK;
}

/* -- schedule: [{time_zone, days, from, to, min}] ------------------------- */

/* Parses a time of day such as "08:30" into minutes. "24:00" is the end of the day. */
static enum err
minute_read(struct value row, const char *name, unsigned fallback, unsigned *ret, struct diag *diag)
{
	struct value v = get(row, name);
	unsigned digits[4], n = 0;

	*ret = fallback;
	if (!value_defined(v))
		return OK;
	for (uint32_t i = 0; v.tag == VALUE_STRING && v.len == 5 && i < 5; i++)
		if (i != 2 && v.text[i] >= '0' && v.text[i] <= '9')
			digits[n++] = (unsigned)(v.text[i] - '0');
	if (n == 4 && v.text[2] == ':' && digits[2] < 6) {
		*ret = (digits[0] * 10 + digits[1]) * 60 + digits[2] * 10 + digits[3];
		if (*ret <= DAY_MIN)
			return OK;
	}
	return err_set(diag, ERR_INVAL, ".%s: expected a time of day such as \"08:30\"", name);
}

static enum err
days_read(struct value row, unsigned *ret, struct diag *diag)
{
	struct value v = get(row, "days");

	*ret = value_defined(v) ? 0 : ALL_DAYS;
	if (value_defined(v) && v.tag != VALUE_ARRAY)
		return err_set(diag, ERR_INVAL, ".days: expected a list");
	for (uint32_t i = 0; value_defined(v) && i < v.len; i++) {
		struct value day = v.items[i];
		size_t d = 0;

		while (d < ARRAY_LEN(day_names) &&
		    (day.tag != VALUE_STRING || !str_eq_c(value_str(day), day_names[d])))
			d++;
		if (d == ARRAY_LEN(day_names))
			return err_set(diag, ERR_INVAL,
			    ".days: valid days are sun, mon, tue, wed, thu, fri, sat");
		*ret |= 1u << d;
	}
	return OK;
}

static enum err
zone_read(struct setting_layer *layer, struct value row, struct scale_floor *ret, struct diag *diag)
{
	struct value v = get(row, "time_zone");
	char version[TZ_VERSION_MAX];
	struct diag cause = { 0 };
	enum err e;

	if (!value_defined(v))
		v = value_string_c("UTC");
	e = name_read(layer, v, &ret->zone, &cause);
	if (e == OK)
		e = tz_load(ret->zone, &ret->tz, &cause);
	if (e != OK)
		return err_set(diag, ERR_INVAL, ".time_zone: %s", cause.text);
	avec_push(layer->arena, &layer->zones, ret->tz);
	tz_version(version);
	if (version[0] != '\0')
		ret->version = arena_strdup(layer->arena, version);
	return OK;
}

static enum err
floor_read(struct setting_layer *layer, struct value row, struct scale_floor *ret,
    struct diag *diag)
{
	static const char *const names[] = { "time_zone", "days", "from", "to", "min" };
	const struct keys keys = { names, ARRAY_LEN(names) };
	int64_t n = 0;
	enum err e = keys_check(row, &keys, diag);

	if (e == OK)
		e = minute_read(row, "from", 0, &ret->from_min, diag);
	if (e == OK)
		e = minute_read(row, "to", DAY_MIN, &ret->to_min, diag);
	if (e == OK && ret->from_min == ret->to_min)
		e = err_set(diag, ERR_INVAL, ": \"from\" and \"to\" must differ");
	if (e == OK)
		e = days_read(row, &ret->days, diag);
	if (e == OK && (!value_to_int64(get(row, "min"), &n) || n < 0 || n > SCALE_REPLICAS_MAX))
		e = err_set(diag, ERR_INVAL, ".min: expected an integer from 0 to %d",
		    SCALE_REPLICAS_MAX);
	ret->replicas = (uint32_t)n;
	return e == OK ? zone_read(layer, row, ret, diag) : e;
}

static enum err
schedule_read(struct setting_layer *layer, struct value v, struct diag *diag)
{
	struct scale_floor *rows;
	enum err e = size_check(v, VALUE_ARRAY, "a list", diag);

	if (e != OK)
		return e;
	rows = arena_zalloc(layer->arena, (v.len + 1) * sizeof(*rows));
	for (uint32_t i = 0; i < v.len; i++) {
		struct diag cause = { 0 };

		e = floor_read(layer, v.items[i], &rows[i], &cause);
		if (e != OK)
			return err_set(diag, e, "[%u]%s", i, cause.text);
	}
	layer->has_schedule = true;
	layer->schedule = (struct setting_schedule){ rows, v.len };
	return OK;
}

#define TIME_OF_DAY "\"type\": \"string\", \"pattern\": \"^[0-2][0-9]:[0-5][0-9]$\""
const struct setting_list setting_list_schedule = { schedule_read,
	"{\"type\": \"array\", \"maxItems\": 32, \"items\": {\"type\": \"object\", "
	"\"required\": [\"min\"], \"additionalProperties\": false, \"properties\": {"
	"\"time_zone\": {\"type\": \"string\", "
	"\"description\": \"IANA time zone; UTC by default\"}, "
	"\"days\": {\"type\": \"array\", "
	"\"items\": {\"enum\": [\"sun\", \"mon\", \"tue\", \"wed\", \"thu\", \"fri\", \"sat\"]}, "
	"\"description\": \"days on which the period starts; all by default\"}, "
	"\"from\": {" TIME_OF_DAY ", \"description\": \"HH:MM; 00:00 by default\"}, "
	"\"to\": {" TIME_OF_DAY ", "
	"\"description\": \"HH:MM; 24:00 by default; a time before `from` is on the next day\"}, "
	"\"min\": {\"type\": \"integer\", \"minimum\": 0, \"maximum\": 100000, "
	"\"description\": \"minimum replicas during the period\"}}}}" };

/* -- required_proposals: [NAME] ------------------------------------------- */

static enum err
expects_read(struct setting_layer *layer, struct value v, struct diag *diag)
{
	struct str *rows;
	enum err e = size_check(v, VALUE_ARRAY, "a list", diag);

	if (e != OK)
		return e;
	rows = arena_zalloc(layer->arena, (v.len + 1) * sizeof(*rows));
	for (uint32_t i = 0; i < v.len; i++) {
		struct diag cause = { 0 };

		e = name_read(layer, v.items[i], &rows[i], &cause);
		if (e != OK)
			return err_set(diag, e, "[%u]%s", i, cause.text);
	}
	layer->has_expects = true;
	layer->expects = (struct setting_expects){ rows, v.len };
	return OK;
}

const struct setting_list setting_list_expects = { expects_read,
	"{\"type\": \"array\", \"maxItems\": 32, "
	"\"items\": {\"type\": \"string\", \"minLength\": 1, \"maxLength\": 128}}" };

/* -- The canary of a rollout, which is only checked ----------------------- */

static enum err
canary_objects_check(struct setting_layer *layer, struct value names, struct diag *diag)
{
	bool valid = names.tag == VALUE_ARRAY && names.len <= CANARY_MAX;

	UNUSED(layer);
	for (uint32_t i = 0; valid && i < names.len; i++)
		valid = names.items[i].tag == VALUE_STRING &&
		    names.items[i].len <= CANARY_NAME_MAX &&
		    str_find(value_str(names.items[i]), STR("/"), 0) > 0;
	return valid ?
	    OK :
	    err_set(diag, ERR_INVAL,
		": expected a list of at most %d entries, each NAMESPACE/KIND/NAME or NAMESPACE/",
		CANARY_MAX);
}

const struct setting_list setting_list_canary_objects = { canary_objects_check,
	"{\"type\": \"array\", \"maxItems\": 64, "
	"\"items\": {\"type\": \"string\", \"maxLength\": 200, \"pattern\": \"^[^/]+/\"}}" };

static enum err
canary_labels_check(struct setting_layer *layer, struct value labels, struct diag *diag)
{
	bool valid = labels.tag == VALUE_OBJECT && labels.len <= CANARY_LABELS_MAX;

	UNUSED(layer);
	for (uint32_t i = 0; valid && i < labels.len; i++)
		valid = labels.pairs[i].key.tag == VALUE_STRING &&
		    labels.pairs[i].val.tag == VALUE_STRING;
	return valid ?
	    OK :
	    err_set(diag, ERR_INVAL,
		": expected an object of at most %d strings, such as {zone: a}", CANARY_LABELS_MAX);
}

const struct setting_list setting_list_canary_labels = { canary_labels_check,
	"{\"type\": \"object\", \"maxProperties\": 16, "
	"\"additionalProperties\": {\"type\": \"string\"}}" };
