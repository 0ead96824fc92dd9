/* Describes the changed settings of an object, in the order of their tables. */
#include "decision/rollout/setting_changes.h"

#include "api/wire/wire.h"
#include "decision/policy/internal.h"
#include "value/duration.h"

static void
add_name(const char *name, struct buf *list)
{
	buf_printf(list, "%s%s ", list->len == 0 ? "" : ", ", name);
}

/* Call settings */

struct value
call_field_value(struct value settings, const struct call_field *field)
{
	return value_get(field->group[0] == '\0' ?
		settings :
		value_get(settings, value_string_c(field->group)),
	    value_string_c(field->key));
}

void
setting_changes_add_call_value(const struct call_field *field, struct value v, struct buf *out)
{
	if (!value_defined(v))
		buf_add_c(out, "none");
	else if (field->type == CALL_FIELD_DURATION)
		buf_add_c(out, DURATION_TEXT(v.i * NS_PER_MS));
	else
		value_to_json(v, JSON_COMPACT, out);
}

void
setting_changes_add_call_field(const struct call_field *field, struct value before,
    struct value after, struct buf *list)
{
	before = call_field_value(before, field);
	after = call_field_value(after, field);
	if (field->type == CALL_FIELD_GROUP || value_eq(before, after))
		return;
	add_name(field->path, list);
	if (field->type == CALL_FIELD_MAP) {
		buf_add_c(list, "changes");
		return;
	}
	setting_changes_add_call_value(field, before, list);
	buf_add_c(list, " -> ");
	setting_changes_add_call_value(field, after, list);
}

/* Guard and breaker settings */

void
setting_changes_add_value(enum row_object kind, const char *name, int64_t n, struct buf *out)
{
	const struct setting_info *info = setting_find(setting_table(kind), name);

	if (info != NULL)
		setting_format(info, n, out);
	else if (strcmp(name, "strategy") == 0)
		buf_add_c(out, row_enum_name(ROW_ENUM_strategy, (int)n));
	else
		buf_printf(out, "%lld", (long long)n);
}

static void
add_difference(void *data, enum row_object kind, const struct setting_difference *difference)
{
	struct buf *list = data;
	const struct setting_info *info = setting_find(setting_table(kind), difference->name);

	add_name(difference->name, list);
	if (info != NULL && info->type == SETTING_LIST) {
		buf_add_c(list, "changes");
		return;
	}
	setting_changes_add_value(kind, difference->name, difference->values[0], list);
	buf_add_c(list, " -> ");
	setting_changes_add_value(kind, difference->name, difference->values[1], list);
}

struct setting_layer *
object_version_scale_settings(struct str key, const struct object_version *version,
    struct scale_settings *ret)
{
	struct setting_layer *layer = NULL;

	policy_scale_settings(version->policy, key, version->spec, ret);
	(void)setting_layer_new(ROW_TARGET, wire_get(version->spec, "settings"), &layer, NULL);
	scale_settings_apply(ret, layer);
	return layer;
}

const char *
setting_changes(enum row_object kind, struct str key, const struct object_version *before,
    const struct object_version *after, struct arena *arena)
{
	struct buf list = { 0 };

	if (kind == ROW_TARGET) {
		struct scale_settings a, b;
		struct setting_layer *first = object_version_scale_settings(key, before, &a);
		struct setting_layer *second = object_version_scale_settings(key, after, &b);

		scale_settings_diff(&a, &b, add_difference, &list);
		setting_layer_free(first);
		setting_layer_free(second);
	} else {
		struct breaker_settings a, b;

		for (const struct call_field *field = call_fields; field->name != NULL; field++)
			setting_changes_add_call_field(field, before->call_settings,
			    after->call_settings, &list);
		policy_breaker_settings(before->policy, key, before->spec, &a);
		policy_breaker_settings(after->policy, key, after->spec, &b);
		breaker_settings_diff(&a, &b, add_difference, &list);
	}
	return buf_move(arena, &list).p;
}
