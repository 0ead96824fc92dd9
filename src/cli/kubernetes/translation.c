/* Builds the parts of a target spec that HPAs and ScaledObjects have in common. */
#include "cli/kubernetes/translation.h"

#include "api/row/scaling_spec.h"
#include "base/name_validation.h"

enum { OBJECT_NAME_MAX = 253, SLUG_MAX = NAME_ID_BYTES - 4 };

void
translation_set(struct translation *t, const char *path, struct value v)
{
	t->spec = value_merge(t->arena, value_nest(t->arena, str_from_c(path), v), t->spec);
}

void
translation_set_bounds(struct translation *t, int64_t min, int64_t max)
{
	translation_set(t, "min", value_int(min));
	translation_set(t, "max", value_int(max));
	if (min == 0)
		translation_set(t, "settings/scale_to_zero", value_bool(true));
}

const char *
translation_object_name(struct source_field field, const char *fallback)
{
	const char *name = source_text(field, fallback);

	if (strlen(name) <= OBJECT_NAME_MAX &&
	    !source_matches("*[!-a-z0-9.]*|[-.]*|*[-.]|*.[-.]*|*-.*", name))
		return name;
	source_reject(field, "expected a Kubernetes name; render templates before importing");
	return "";
}

void
translation_set_workload(struct translation *t, struct source_field ref)
{
	const char *version = source_text(source_get(ref, "apiVersion"), "apps/v1");
	const char *kind = source_text(source_get(ref, "kind"), "Deployment");
	const char *name = translation_object_name(source_get(ref, "name|deploymentName"), NULL);

	/* Defaults are left out. They also replace the removed versions of `apps`. */
	t->workload = OBJECT(t->arena, { "name", value_string_c(name) },
	    { "kind", strcmp(kind, "Deployment") == 0 ? VALUE_UNDEF : value_string_c(kind) },
	    { "apiVersion",
		source_matches("apps/*|extensions/*", version) ? VALUE_UNDEF :
								 value_string_c(version) });
}

const char *
translation_slug(struct arena *arena, const char *text)
{
	char *slug = arena_strndup(arena, text, MIN(strlen(text), (size_t)SLUG_MAX));

	for (char *c = slug; *c != '\0'; c++)
		if (!name_is_valid(NAME_ID, str_from(c, 1)))
			*c = '_';
	return slug[0] == '\0' ? "metric" : slug;
}

/* Metrics */

struct metric_draft
translation_begin_metric(struct source_field origin)
{
	return (struct metric_draft){ .origin = origin,
		.first_note = origin.reader->notes.n,
		.name = "",
		.source = value_object_from(NULL, 0),
		.target_key = "per_replica" };
}

bool
translation_failed_since(const struct translation *t, size_t first_note)
{
	for (size_t i = first_note; i < t->reader.notes.n; i++)
		if (t->reader.notes.items[i].is_error)
			return true;
	return false;
}

static struct str
entry_name(struct arena *arena, struct value entry)
{
	struct metric_entry parsed;

	metric_entry_read(entry, &parsed);
	return metric_entry_name(arena, &parsed);
}

static struct value *
entry_find(struct translation *t, struct str name)
{
	for (size_t i = 0; i < t->metrics.n; i++)
		if (str_eq(entry_name(t->arena, t->metrics.items[i]), name))
			return &t->metrics.items[i];
	return NULL;
}

/* Also avoids the names of Regent's own metrics, to which guards give a meaning. */
static const char *
unique_name(struct translation *t, const char *wanted)
{
	const char *slug = translation_slug(t->arena, wanted), *name = slug;

	for (unsigned i = 2;
	    entry_find(t, str_from_c(name)) != NULL || metric_name_is_builtin(str_from_c(name)) ||
	    source_matches("cpu_usage|memory_usage", name);
	    i++)
		name = arena_printf(t->arena, "%s_%u", slug, i);
	return name;
}

static struct value
entry_build(struct translation *t, const struct metric_draft *draft, const char *name)
{
	struct arena *arena = t->arena;
	bool is_resource = value_defined(wire_get(draft->source, "resource"));

	return value_merge(arena, draft->source,
	    OBJECT(arena, { "name", is_resource ? VALUE_UNDEF : value_string_c(name) },
		{ draft->target_key, value_number_from_double(arena, draft->target) },
		{ "activation",
		    draft->activation > 0 ? value_number_from_double(arena, draft->activation) :
					    VALUE_UNDEF }));
}

static void
draft_drop_source(struct translation *t, struct metric_draft *draft, const char *name)
{
	for (size_t i = draft->first_note; i < t->reader.notes.n; i++)
		t->reader.notes.items[i].is_error = false;
	source_remark(draft->origin,
	    "the metric \"%s\" has no source, so this target will not scale in; give it a query%s, "
	    "or remove it",
	    name, draft->target > 0 ? "" : " and a real target value");
	draft->source = value_object_from(NULL, 0);
	if (strcmp(draft->target_key, "per_replica") != 0)
		draft->target_key = "value";
	if (draft->target <= 0)
		draft->target = 1;
	t->incomplete = true;
}

void
translation_add_metric(struct translation *t, struct metric_draft *draft)
{
	const char *name = unique_name(t, draft->name);
	struct value entry = entry_build(t, draft, name), *same;
	struct diag diag = { 0 };

	if (t->metrics.n == SPEC_METRICS_MAX) {
		source_reject(draft->origin,
		    "a target has at most %d metrics; combine some in one query", SPEC_METRICS_MAX);
		return;
	}
	if (!translation_failed_since(t, draft->first_note) &&
	    spec_check_metric(entry, "cannot be translated", &diag) != OK)
		source_reject(draft->origin, "%s", diag.text);
	if (translation_failed_since(t, draft->first_note)) {
		draft_drop_source(t, draft, name);
		entry = entry_build(t, draft, name);
	}
	/* Of two targets for one resource, the lower always decides. */
	same = entry_find(t, entry_name(t->arena, entry));
	if (same == NULL || !value_defined(wire_get(*same, "resource")))
		avec_push(t->arena, &t->metrics, entry);
	else if (draft->target < value_to_double(wire_get(*same, draft->target_key)))
		*same = entry;
}
