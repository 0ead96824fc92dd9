/* Applies the source edits from constant folding and compiles the result again.
 * The type checker now sees constants where it saw documents of any type, so it
 * may reject an expression that can never be true. Such an edit is dropped and
 * its rule stays unchanged. So is an edit that changes the type of its rule,
 * because a query that was undefined could become a type error. */
#include "rego/tool/bundle_optimizer.h"

/* An edit and the byte range of its text in the new source. */
struct applied_edit {
	const struct partial_edit *edit;
	size_t start, end;
	bool dropped;
};

struct optimizer {
	struct arena *arena;
	const struct rego_policy *original;
	const struct rego_source *before;
	struct rego_source *after;
	size_t n;
	struct applied_edit *edits;
	size_t n_edits;
};

static struct str
apply_edits(struct optimizer *o, const struct rego_source *source)
{
	struct buf text = { 0 };
	size_t at = 0;

	for (size_t i = 0; i < o->n_edits; i++) {
		struct applied_edit *applied = &o->edits[i];
		const struct partial_edit *edit = applied->edit;

		if (applied->dropped || strcmp(edit->file, source->file) != 0)
			continue;
		buf_add(&text, source->text.p + at, edit->start - at);
		applied->start = text.len;
		buf_add_str(&text, edit->text);
		applied->end = text.len;
		at = edit->end;
	}
	buf_add(&text, source->text.p + at, source->text.len - at);
	return buf_move(o->arena, &text);
}

/* Drops the edit that contains the error, or all edits if none contains it. */
static void
drop_edit_at(struct optimizer *o, const struct ast_loc *loc)
{
	bool found = false;

	for (size_t i = 0; i < o->n_edits && loc->file != NULL; i++) {
		struct applied_edit *applied = &o->edits[i];

		if (applied->dropped || strcmp(applied->edit->file, loc->file) != 0 ||
		    loc->offset < applied->start || loc->offset >= applied->end)
			continue;
		applied->dropped = found = true;
	}
	for (size_t i = 0; i < o->n_edits && !found; i++)
		o->edits[i].dropped = true;
}

/* Drops the edits of rules whose types changed. Returns true if there are any. */
static bool
drop_retyped(struct optimizer *o, const struct rego_policy *policy)
{
	bool found = false;

	for (size_t i = 0; i < o->n_edits; i++)
		if (!o->edits[i].dropped &&
		    !rego_policy_same_type(o->original, policy, o->edits[i].edit->path))
			o->edits[i].dropped = found = true;
	return found;
}

/* Applies the edits and compiles. Returns false if edits were dropped and
 * another attempt is needed. */
static bool
try_compile(struct optimizer *o, const struct rego_options *options)
{
	struct rego_errors errors = { .arena = o->arena };
	struct rego_policy *policy = NULL;
	enum err e;

	for (size_t i = 0; i < o->n; i++)
		o->after[i].text = apply_edits(o, &o->before[i]);
	e = rego_compile(o->after, o->n, options, &policy, &errors);
	if (e == OK && drop_retyped(o, policy))
		e = ERR_REFUSED;
	rego_policy_unref(policy);
	for (size_t i = 0; e != OK && i < errors.list.n; i++)
		drop_edit_at(o, &errors.list.items[i].loc);
	return e == OK;
}

[[nodiscard]] static enum err
find_edits(struct optimizer *o, const struct rego_policy *policy,
    const struct tool_optimize_options *options, struct partial_edits *ret, struct diag *diag)
{
	struct ast_term input = { .kind = TERM_VAR, .var = STR("input") };
	struct ast_term *head = &input;
	const struct ast_list unknown = { &head, 1 };
	const struct partial_options partial = { .unknowns = &unknown,
		.n_unknowns = 1,
		.eval.data = options->data,
		.inlines = options->level > 1,
		.enumerates = options->level > 1,
		.roots = options->roots };
	const char *missing;
	enum err e = rego_policy_optimize(policy, &partial, options->entries, options->n_entries,
	    o->arena, ret, &missing);

	if (e == ERR_NOTFOUND)
		return err_set(diag, ERR_REFUSED, "undefined entrypoint %s", missing);
	if (e != OK)
		return err_set(diag, ERR_REFUSED,
		    "bundle optimizations require at least one entrypoint");
	return OK;
}

enum err
tool_optimize(struct arena *arena, struct rego_source *sources, size_t n,
    const struct tool_optimize_options *options, struct rego_errors *errors, struct diag *diag)
{
	struct optimizer o = { .arena = arena, .before = sources, .n = n };
	struct partial_edits edits;
	struct rego_policy *policy;
	bool done = false;
	enum err e = rego_compile(sources, n, options->options, &policy, errors);

	if (e != OK)
		return e;
	e = find_edits(&o, policy, options, &edits, diag);
	if (e == OK) {
		o.original = policy;
		o.after = arena_memdup(arena, sources, n * sizeof(*sources));
		o.n_edits = edits.list.n;
		o.edits = arena_zalloc(arena, o.n_edits * sizeof(*o.edits));
		for (size_t i = 0; i < o.n_edits; i++)
			o.edits[i].edit = &edits.list.items[i];
		for (int i = 0; i < OPTIMIZE_TRIES_MAX && !done; i++)
			done = try_compile(&o, options->options);
	}
	for (size_t i = 0; i < n && done; i++)
		sources[i].text = o.after[i].text;
	rego_policy_unref(policy);
	return e;
}
