/* The settings and rollout rules that are lists or maps: their parsers and JSON Schemas. An error
 * message starts with the position in the list, as in [0].from: ... */
#include <assert.h>

#include "base/ascii.h"
#include "decision/settings/internal.h"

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
		(void)nearest_fail(&nearest, "key", &cause);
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

/* -- schedule: [{time_zone, days, from, to, min, max}] -------------------- */

/* Consumes the start of `*text` if it has the `form`, in which 0 stands for any digit and each
 * other character ends a number. Stores the numbers only then. */
static bool
form_read(struct str *text, const char *form, unsigned *const numbers[])
{
	size_t len = strlen(form);

	for (size_t i = 0; i < len; i++)
		if (i == text->len ||
		    (form[i] == '0' ? !ascii_is_digit(text->p[i]) : text->p[i] != form[i]))
			return false;
	for (size_t i = 0, k = 0; i < len; i++)
		if (form[i] == '0')
			*numbers[k] = *numbers[k] * 10 + (unsigned)(text->p[i] - '0');
		else
			k++;
	*text = str_from(text->p + len, text->len - len);
	return true;
}

/* Parses "[[YYYY-]MM-DD] [HH:MM]". Without a time of day, the result has `default_minute`. */
static enum err
time_read(struct value v, const char *name, unsigned default_minute, struct schedule_time *ret,
    struct diag *diag)
{
	struct str text = v.tag == VALUE_STRING ? value_str(v) : STR("");
	struct schedule_time time = { .minute = default_minute };
	unsigned hour = 0, minute = 0;
	bool has_year = form_read(&text, "0000-00-00",
	    (unsigned *[]){ &time.year, &time.month, &time.day });
	bool has_date = has_year ||
	    form_read(&text, "00-00", (unsigned *[]){ &time.month, &time.day });
	bool has_separator = has_date &&
	    (form_read(&text, " ", NULL) || form_read(&text, "T", NULL));
	bool has_time = has_separator == has_date &&
	    form_read(&text, "00:00", (unsigned *[]){ &hour, &minute });

	if (has_time)
		time.minute = hour * 60 + minute;
	if (text.len != 0 || (!has_time && has_separator == has_date) || minute >= 60 ||
	    time.minute > DAY_MIN)
		return err_set(diag, ERR_INVAL,
		    ".%s: expected a time of day or a date, such as \"08:30\", \"2030-11-29\", "
		    "\"2030-11-29 08:30\", or \"12-24\" for every year",
		    name);
	if (has_date &&
	    (!schedule_date_exists(time.year, time.month, time.day) ||
		(has_year && time.year < 1970)))
		return err_set(diag, ERR_INVAL,
		    ".%s: \"" STR_FMT "\" is not a date%s; the month comes before the day", name,
		    STR_ARG(value_str(v)), has_year ? "" : " of every year");
	*ret = time;
	return OK;
}

static enum err
times_read(struct value from, struct value to, struct schedule_period *period, struct diag *diag)
{
	enum err e = time_read(from, "from", 0, &period->from, diag);

	if (e == OK)
		e = time_read(to, "to", DAY_MIN, &period->to, diag);
	if (e != OK)
		return e;
	if (schedule_has_dates(period) != (period->to.month != 0) ||
	    (period->from.year == 0) != (period->to.year == 0))
		return err_set(diag, ERR_INVAL,
		    ": if \"from\" or \"to\" has a date or a year, the other needs one too");
	if (period->from.year != 0 &&
	    schedule_local_s(&period->to, 0) <= schedule_local_s(&period->from, 0))
		return err_set(diag, ERR_INVAL, ": \"to\" must be after \"from\"");
	if (memcmp(&period->from, &period->to, sizeof(period->to)) == 0)
		return err_set(diag, ERR_INVAL, ": \"from\" and \"to\" must differ");
	return OK;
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
zone_read(struct setting_layer *layer, struct value v, struct schedule_period *ret,
    struct diag *diag)
{
	char version[TZ_VERSION_MAX];
	struct diag cause = { 0 };
	struct str zone = { 0 };
	enum err e = name_read(layer, v, &zone, &cause);

	if (e == OK)
		e = tz_load(zone, &ret->tz, &cause);
	if (e != OK)
		return err_set(diag, ERR_INVAL, ".time_zone: %s", cause.text);
	avec_push(layer->arena, &layer->zones, ret->tz);
	tz_version(version);
	if (version[0] != '\0')
		ret->version = arena_strdup(layer->arena, version);
	return OK;
}

/* Reads `min` or `max`, which is 0 if it is absent. */
static enum err
replicas_read(struct value row, const char *name, uint32_t *ret, struct diag *diag)
{
	struct value v = get(row, name);
	int64_t n = 0;

	if (value_defined(v) && (!value_to_int64(v, &n) || n < 0 || n > SCALE_REPLICAS_MAX))
		return err_set(diag, ERR_INVAL, ".%s: expected an integer from 0 to %d", name,
		    SCALE_REPLICAS_MAX);
	*ret = (uint32_t)n;
	return OK;
}

static enum err
bounds_read(struct value row, struct schedule_period *period, struct diag *diag)
{
	enum err e = replicas_read(row, "min", &period->min, diag);

	if (e == OK)
		e = replicas_read(row, "max", &period->max, diag);
	period->has_max = value_defined(get(row, "max"));
	if (e == OK && !period->has_max && !value_defined(get(row, "min")))
		e = err_set(diag, ERR_INVAL, ": expected \"min\", \"max\" or both");
	if (e == OK && period->has_max && period->min > period->max)
		e = err_set(diag, ERR_INVAL, ": min must not exceed max");
	return e;
}

static struct value
get_or(struct value row, const char *name, const char *fallback)
{
	return value_defined(get(row, name)) ? get(row, name) : value_string_c(fallback);
}

static enum err
period_read(struct setting_layer *layer, struct value row, struct schedule_period *period,
    struct diag *diag)
{
	static const char *const names[] = { "time_zone", "days", "from", "to", "min", "max" };
	const struct keys keys = { names, ARRAY_LEN(names) };
	struct value from, to, zone;
	enum err e = keys_check(row, &keys, diag);

	if (e != OK)
		return e;
	from = get_or(row, "from", "00:00");
	to = get_or(row, "to", "24:00");
	zone = get_or(row, "time_zone", "UTC");
	e = times_read(from, to, period, diag);
	if (e == OK && schedule_has_dates(period) && value_defined(get(row, "days")))
		e = err_set(diag, ERR_INVAL, ".days: a period with dates has no weekdays");
	if (e == OK)
		e = days_read(row, &period->days, diag);
	if (e == OK)
		e = bounds_read(row, period, diag);
	if (e == OK)
		e = zone_read(layer, zone, period, diag);
	if (e == OK)
		period->when = arena_printf(layer->arena,
		    "from " STR_FMT " to " STR_FMT " " STR_FMT, STR_ARG(value_str(from)),
		    STR_ARG(value_str(to)), STR_ARG(value_str(zone)));
	return e;
}

static enum err
schedule_read(struct setting_layer *layer, struct value v, struct diag *diag)
{
	struct schedule_period *rows;
	enum err e = size_check(v, VALUE_ARRAY, "a list", diag);

	if (e != OK)
		return e;
	rows = arena_zalloc(layer->arena, (v.len + 1) * sizeof(*rows));
	for (uint32_t i = 0; i < v.len; i++) {
		struct diag cause = { 0 };

		e = period_read(layer, v.items[i], &rows[i], &cause);
		if (e != OK)
			return err_set(diag, e, "[%u]%s", i, cause.text);
	}
	layer->has_schedule = true;
	layer->schedule = (struct setting_schedule){ rows, v.len };
	return OK;
}

#define DATE "([0-9]{4}-)?[0-9]{2}-[0-9]{2}"
#define TIME_OF_DAY "[0-2][0-9]:[0-5][0-9]"
#define TIME "\"type\": \"string\", \"pattern\": \"^(" DATE "|(" DATE "[ T])?" TIME_OF_DAY ")$\""
#define REPLICAS "\"type\": \"integer\", \"minimum\": 0, \"maximum\": 100000"
const struct setting_list setting_list_schedule = { schedule_read,
	"{\"type\": \"array\", \"maxItems\": 32, \"items\": {\"type\": \"object\", "
	"\"anyOf\": [{\"required\": [\"min\"]}, {\"required\": [\"max\"]}], "
	"\"additionalProperties\": false, \"properties\": {"
	"\"time_zone\": {\"type\": \"string\", "
	"\"description\": \"IANA time zone; UTC by default\"}, "
	"\"days\": {\"type\": \"array\", "
	"\"items\": {\"enum\": [\"sun\", \"mon\", \"tue\", \"wed\", \"thu\", \"fri\", \"sat\"]}, "
	"\"description\": \"days on which a period without dates starts; all by default\"}, "
	"\"from\": {" TIME ", \"description\": \"[[YYYY-]MM-DD] [HH:MM]; 00:00 by default\"}, "
	"\"to\": {" TIME ", \"description\": \"[[YYYY-]MM-DD] [HH:MM]; 24:00 by default; "
	"if it is before `from`, on the next day or in the next year\"}, "
	"\"min\": {" REPLICAS ", \"description\": \"minimum replicas during the period\"}, "
	"\"max\": {" REPLICAS ", "
	"\"description\": \"replaces the target's max during the period\"}}}}" };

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
