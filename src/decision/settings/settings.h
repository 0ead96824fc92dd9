/* The settings of targets and circuits (settings.def), and the layers that override their
 * defaults. The functions are thread-safe as long as their arguments are not shared. */
#pragma once

#include "base/scope.h"
#include "api/row/row.h"

enum {
	SETTING_LIST_MAX = 32, /* Entries in a list setting. */
	SETTING_NAME_MAX = 128, /* Bytes of a name in a list setting. */
};

struct schedule_time { /* A local time at which a period starts or ends. */
	unsigned year; /* 0 = every year. */
	unsigned month, day; /* 0 in a weekly period. */
	unsigned minute; /* Of the day, up to 24:00. */
};
/* An entry of the setting `schedule`. If it repeats, a `to` before `from` is on the next day,
 * or in the next year. */
struct schedule_period {
	struct tz *tz;
	const char *when; /* "from 08:00 to 18:00 Europe/Berlin" */
	const char *version; /* Time zone database version, or NULL. */
	unsigned days; /* Start days as a bit mask; bit 0 is Sunday. */
	struct schedule_time from, to;
	uint32_t min, max;
	bool has_max;
};
struct setting_schedule {
	const struct schedule_period *rows;
	size_t n;
};

struct scale_settings {
#define TARGET(field, name, level, initial, type, help) int64_t field;
#define TARGET_LIST(field, name, level, help) struct setting_##field field;
#include "decision/settings/settings.def"
	bool has_stated_stabilization; /* A bundle or the spec sets scale_down.stabilization. */
};
struct trip_evidence { /* The settings that say when a verdict has enough calls and agents. */
	int64_t min_volume, quorum_percent, consecutive_failures;
};

struct breaker_settings {
	enum row_strategy strategy; /* The one in effect, also if the spec names none. */
	/* The spec selects no strategy, so `strategy` applies only to the policy's own verdict. */
	bool is_default_adaptive;
	int64_t error_percent; /* 0 if the policy decides. */
	int64_t open_ms; /* `stated_open_ms`, or the value of auto. */
	/* For a `trip` of each level: the values without those of any inner scope. */
	struct trip_evidence trip_evidence[SCOPE_LEVELS];
#define CIRCUIT(field, name, level, initial, type, help) int64_t field;
#include "decision/settings/settings.def"
};

/* Values of the enumerated settings, in the order of settings.def. */
/* An HPA without `behavior` uses an older algorithm, and not the defaults of that field. */
enum scale_emulation { SCALE_EMULATE_OFF, SCALE_EMULATE_HPA, SCALE_EMULATE_HPA_WITHOUT_BEHAVIOR };
/* Values of `short_window_mode`: which decisions consult the short window.
 *
 * The default is BOTH, so that one rise in load causes one step. The long
 * window still holds samples from before the last step, and on its own proposed
 * 11 replicas where 6 were right. Restarting the window at each step was
 * rejected, because it would have few samples when load is highest. Instead
 * both windows must propose the first step. The short window sets its size, and
 * alone decides further steps until the long window holds no older samples. On
 * the recorded series (contrib/bench decisions) this serves more load with
 * fewer steps and replicas than the long window alone. */
enum {
	SCALE_WINDOWS_OFF,
	SCALE_WINDOWS_IN,
	SCALE_WINDOWS_BOTH,
	SCALE_WINDOWS_PANIC,
};
enum { SCALE_SELECT_MAX, SCALE_SELECT_MIN, SCALE_SELECT_DISABLED };

enum setting_type {
	SETTING_INTEGER,
	SETTING_DURATION,
	SETTING_BOOLEAN,
	SETTING_CHOICE,
	SETTING_LIST,
};

/* A row of settings.def or of api/row/rollout_rules.def. */
struct setting_info {
	const char *name, *help; /* The name of a group's member is GROUP.NAME. */
	bool is_common;
	int64_t initial;
	size_t offset; /* In struct scale_settings or struct breaker_settings. */
	enum setting_type type;
	int64_t min, max; /* Of an integer or a duration. */
	int64_t unit_ns; /* Of a duration's field, default and limits. */
	const char *choices; /* "max|min|disabled" */
	const struct setting_list *list;
};
struct setting_table {
	const char *what; /* Describes a row in errors: "target setting". */
	const struct setting_info *rows;
	size_t n;
};
extern const struct setting_table rollout_rule_table;

/* Returns the static table of the settings of targets or circuits. */
const struct setting_table *setting_table(enum row_object kind);

/* Returns the row with this dotted name, or NULL. */
const struct setting_info *setting_find(const struct setting_table *table, const char *name);

/* Returns the name of the map that contains the setting, or "". */
struct str setting_group(const struct setting_info *s);

/* Returns a word of an enumerated setting, or "" after the last. */
struct str setting_choice(const struct setting_info *s, int64_t index);

/* Returns the field value `n` of a scalar setting as a user writes it, in `arena`. */
struct value setting_value(struct arena *arena, const struct setting_info *s, int64_t n);

/* Appends that value as text, without quotes. */
void setting_format(const struct setting_info *s, int64_t n, struct buf *out);

/* Return the JSON Schema of one setting, of a map of settings, and of data.regent, in `arena`. */
struct value setting_schema(struct arena *arena, const struct setting_info *s);
struct value settings_schema(struct arena *arena, const struct setting_table *table);
struct value bundle_settings_schema(struct arena *arena);

/* Validates rollout rules, which may be undefined. Returns ERR_INVAL with the offending key. */
[[nodiscard]] enum err rollout_rules_validate(struct value rules, struct diag *diag);

/* Sets all scaling settings to their defaults. */
void scale_settings_init(struct scale_settings *settings);

/* Sets all circuit settings to their defaults. */
void breaker_settings_init(struct breaker_settings *settings);

/* The settings that one source (bundle or spec) overrides. A layer is parsed
 * once, applied at every tick, and immutable. */
struct setting_layer;
/* Parses the object `map` into a new layer, which the caller frees. Undefined
 * and null give an empty layer. Loads time zones from disk. Returns ERR_INVAL
 * with the offending key, and suggests the closest name for an unknown key. */
[[nodiscard]] enum err setting_layer_new(enum row_object kind, struct value map,
    struct setting_layer **ret, struct diag *diag);

/* Frees a layer; `layer` may be NULL. */
void setting_layer_free(struct setting_layer *layer);
/* Overwrites the settings that `layer` contains; `layer` may be NULL. A group is merged
 * field by field. A list is replaced as a whole and borrowed from the layer. */
void scale_settings_apply(struct scale_settings *settings, const struct setting_layer *layer);

/* Overwrites the circuit settings that `layer` contains; `layer` may be NULL. */
void breaker_settings_apply(struct breaker_settings *settings, const struct setting_layer *layer);

enum { SETTING_LAYERS = 3 };
/* Returns the keys under which a bundle may configure the object REGION/REST,
 * from least to most specific: "*", REST and the full key. The results borrow
 * from `key`. */
void setting_keys(struct str key, struct str ret[SETTING_LAYERS]);

/* Returns ERR_INVAL if a spec has a setting at its top level, and says where it belongs. */
[[nodiscard]] enum err setting_check_misplaced(enum row_object kind, struct value spec,
    struct diag *diag);

/* Schedules. Times are in seconds since the epoch. */

/* Returns true unless the period repeats weekly. */
static inline bool
schedule_has_dates(const struct schedule_period *period)
{
	return period->from.month != 0;
}

/* Returns true if the date exists in `year`, or with 0 in every year. */
bool schedule_date_exists(unsigned year, unsigned month, unsigned day);

/* Returns a time with a date as if it were in UTC. `year` applies if it has none. */
int64_t schedule_local_s(const struct schedule_time *time, int64_t year);

struct schedule_span { /* One occurrence of a period. It excludes `end_s`. */
	int64_t start_s, end_s;
};
/* Returns the first occurrence that ends after `at_s`, or one that starts at INT64_MAX. */
struct schedule_span schedule_next_span(const struct schedule_period *period, int64_t at_s);

struct schedule_bounds { /* The effect of a schedule on a target at one time. */
	/* The periods with the highest `min` and the highest `max`; either may be NULL. */
	const struct schedule_period *floor, *ceiling;
	uint32_t min, max; /* `min` is 0 without a floor, and at most `max`. */
	uint32_t usual_max; /* The maximum without a ceiling. */
};
/* Combines the periods that apply at `at_s` with a target's own `min` and `max`. Periods with dates
 * suspend the weekly ones. A period's maximum yields to every minimum up to the target's `max`. */
struct schedule_bounds schedule_bounds_at(const struct setting_schedule *schedule, int64_t at_s,
    uint32_t min, uint32_t max);
