/* Bundle activation: replaces the policies and data under one bundle's roots,
 * and keeps those of other bundles, of local files and of API writes. */
#include "opa/bundle/roots.h"
#include "opa/server/internal.h"

struct activation {
	struct arena *arena; /* Scratch memory. */
	const struct opa_snapshot *snapshot;
	const char *name;
	const struct bundle *bundle;
	struct bundle previous; /* Only the roots of the active revision. */
	struct opa_parts parts; /* The result. */
	struct rego_errors *errors;
};

static enum err
refuse(struct activation *a, const char *reason)
{
	rego_error_add(a->errors, REGO_OK, NULL, "%s", reason);
	return ERR_REFUSED;
}

static enum err
claim_roots(struct activation *a)
{
	VEC(struct opa_bundle) bundles = { 0 };
	struct root_claims claims = { 0 };
	const char *conflict;

	for (size_t i = 0; i < a->snapshot->n_bundles; i++) {
		const struct opa_bundle *active = &a->snapshot->bundles[i];
		const struct bundle roots = { .roots = active->roots,
			.n_roots = active->n_roots,
			.data = value_object_from(NULL, 0) };

		if (strcmp(active->name, a->name) == 0) {
			a->previous = roots;
			continue;
		}
		roots_add(a->arena, &claims, active->name, &roots);
		avec_push(a->arena, &bundles, *active);
	}
	roots_add(a->arena, &claims, a->name, a->bundle);
	avec_push(a->arena, &bundles,
	    ((struct opa_bundle){
		a->name, a->bundle->revision, a->bundle->roots, a->bundle->n_roots }));
	a->parts.bundles = bundles.items;
	a->parts.n_bundles = bundles.n;
	conflict = roots_conflict(a->arena, &claims);
	return conflict == NULL ? OK : refuse(a, conflict);
}

static enum err
apply_snapshot(struct activation *a)
{
	VEC(struct rego_source) sources = { 0 };

	for (size_t i = 0; i < a->snapshot->n_sources; i++) {
		const struct rego_source *source = &a->snapshot->sources[i];
		const char *package;
		enum err e = rego_read_package(source, NULL, &package, a->errors);

		if (e != OK)
			return e;
		if (!bundle_covers_package(a->bundle, package) &&
		    !bundle_covers_package(&a->previous, package))
			avec_push(a->arena, &sources, *source);
	}
	for (size_t i = 0; i < a->bundle->n_sources; i++)
		avec_push(a->arena, &sources, a->bundle->sources[i]);
	a->parts.sources = sources.items;
	a->parts.n_sources = sources.n;
	a->parts.data = roots_put(a->arena, roots_put(a->arena, a->snapshot->data, &a->previous),
	    a->bundle);
	return OK;
}

static bool
covers_all(const struct bundle *outer, const struct bundle *inner)
{
	for (size_t i = 0; i < inner->n_roots; i++)
		if (!bundle_covers(outer, inner->roots[i]))
			return false;
	return true;
}

static enum err
apply_delta(struct activation *a)
{
	struct diag diag = { 0 };

	if (!covers_all(a->bundle, &a->previous) || !covers_all(&a->previous, a->bundle))
		return refuse(a, "a delta bundle needs an active bundle with the same roots");
	a->parts.sources = a->snapshot->sources;
	a->parts.n_sources = a->snapshot->n_sources;
	a->parts.data = a->snapshot->data;
	if (bundle_patch(a->arena, a->bundle->patch, &a->parts.data, &diag) != OK)
		return refuse(a, diag.text);
	return OK;
}

/* Stores the manifest in data.system.bundles, where policies find revisions. */
static void
record_manifest(struct activation *a, const char *etag)
{
	struct value all = opa_member(opa_member(a->snapshot->data, "system"), "bundles");
	struct value system = opa_member(a->parts.data, "system");
	struct value entry = VALUE_UNDEF;

	opa_set_member(a->arena, &entry, "etag", value_string_c(etag));
	opa_set_member(a->arena, &entry, "manifest", a->bundle->manifest);
	opa_set_member(a->arena, &all, a->name, entry);
	opa_set_member(a->arena, &system, "bundles", all);
	opa_set_member(a->arena, &a->parts.data, "system", system);
}

enum err
opa_activate(struct opa *opa, const char *name, const char *etag, const struct bundle *bundle,
    struct rego_errors *errors)
{
	struct activation a = { .arena = errors->arena,
		.name = name,
		.bundle = bundle,
		.previous.data = value_object_from(NULL, 0),
		.errors = errors };
	struct opa_snapshot *snapshot;
	enum err e;

	MUST(pthread_mutex_lock(&opa->writing) == 0);
	a.snapshot = snapshot = opa_snapshot_acquire(opa);
	e = claim_roots(&a);
	if (e == OK)
		e = value_defined(bundle->patch) ? apply_delta(&a) : apply_snapshot(&a);
	if (e == OK) {
		record_manifest(&a, etag);
		e = opa_snapshot_replace(opa, &a.parts, errors);
	}
	/* An error may refer to a file name of the snapshot. */
	for (size_t i = 0; i < errors->list.n; i++) {
		struct ast_loc *loc = &errors->list.items[i].loc;

		if (loc->file != NULL)
			loc->file = arena_strdup(errors->arena, loc->file);
	}
	MUST(pthread_mutex_unlock(&opa->writing) == 0);
	opa_snapshot_unref(snapshot);
	return e;
}
