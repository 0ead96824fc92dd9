/* Edits are put into the sources, and these compiled once more. The type checker
 * sees constants where it saw documents of any type, and may refuse what could
 * never hold: such an edit is left out, and the rule stays as it is. */
#include "rego/tool/optimize.h"

/* An edit, and where its text is in the new source. */
struct placed {
	const struct partial_edit *edit;
	size_t start, end;
	bool refused;
};

struct optimizer {
	struct arena *arena;
	const struct rego_source *before;
	struct rego_source *after;
	size_t n;
	struct placed *placed;
	size_t n_placed;
};

static struct str
apply(struct optimizer *o, const struct rego_source *source)
{
	struct buf text = { 0 };
	struct str ret;
	size_t at = 0;

	for (size_t i = 0; i < o->n_placed; i++) {
		struct placed *placed = &o->placed[i];
		const struct partial_edit *edit = placed->edit;

		if (placed->refused || strcmp(edit->file, source->file) != 0)
			continue;
		buf_add(&text, source->text.p + at, edit->start - at);
		placed->start = text.len;
		buf_add_str(&text, edit->text);
		placed->end = text.len;
		at = edit->end;
	}
	buf_add(&text, source->text.p + at, source->text.len - at);
	ret = str_from(arena_strndup(o->arena, text.data, text.len), text.len);
	buf_fini(&text);
	return ret;
}

/* Refuses the edit in which the error is; all of them where it is in none. */
static void
refuse(struct optimizer *o, const struct ast_loc *loc)
{
	bool found = false;

	for (size_t i = 0; i < o->n_placed && loc->file != NULL; i++) {
		struct placed *placed = &o->placed[i];

		if (placed->refused ||
		    strcmp(placed->edit->file, loc->file) != 0 ||
		    loc->offset < placed->start || loc->offset >= placed->end)
			continue;
		placed->refused = found = true;
	}
	for (size_t i = 0; i < o->n_placed && !found; i++)
		o->placed[i].refused = true;
}

/* Puts the edits in. False where some were refused, and it has to be tried again. */
static bool
try(struct optimizer *o, const struct rego_options *options)
{
	struct rego_errors errors = { .arena = o->arena };
	struct rego_policy *policy = NULL;
	enum err e;

	for (size_t i = 0; i < o->n; i++)
		o->after[i].text = apply(o, &o->before[i]);
	e = rego_compile(o->after, o->n, options, &policy, &errors);
	rego_policy_unref(policy);
	for (size_t i = 0; e != OK && i < errors.list.n; i++)
		refuse(o, &errors.list.items[i].loc);
	return e == OK;
}

static MUST_CHECK enum err
find_edits(struct optimizer *o, const struct rego_policy *policy,
    const struct tool_optimize *how, struct partial_edits *ret,
    struct diag *diag)
{
	struct ast_term input = { .kind = TERM_VAR, .var = STR("input") };
	struct ast_term *head = &input;
	const struct ast_list unknown = { &head, 1 };
	const struct partial_how known = { .unknowns = &unknown,
		.n_unknowns = 1,
		.eval.data = how->data,
		.inlines = how->level > 1,
		.enumerates = how->level > 1,
		.roots = how->roots };
	const char *missing;
	enum err e = rego_policy_fold(policy, &known, how->entries,
	    how->n_entries, o->arena, ret, &missing);

	if (e == ERR_NOTFOUND)
		return err_set(diag, ERR_REFUSED, "undefined entrypoint %s",
		    missing);
	if (e != OK)
		return err_set(diag, ERR_REFUSED,
		    "bundle optimizations require at least one entrypoint");
	return OK;
}

enum err
tool_optimize(struct arena *arena, struct rego_source *sources, size_t n,
    const struct tool_optimize *how, struct rego_errors *errors,
    struct diag *diag)
{
	struct optimizer o = { .arena = arena, .before = sources, .n = n };
	struct partial_edits edits;
	struct rego_policy *policy;
	bool done = false;
	enum err e = rego_compile(sources, n, how->options, &policy, errors);

	if (e != OK)
		return e;
	e = find_edits(&o, policy, how, &edits, diag);
	if (e == OK) {
		o.after = arena_memdup(arena, sources, n * sizeof(*sources));
		o.n_placed = edits.list.n;
		o.placed = arena_zalloc(arena, o.n_placed * sizeof(*o.placed));
		for (size_t i = 0; i < o.n_placed; i++)
			o.placed[i].edit = &edits.list.items[i];
		for (int i = 0; i < OPTIMIZE_TRIES_MAX && !done; i++)
			done = try(&o, how->options);
	}
	for (size_t i = 0; i < n && done; i++)
		sources[i].text = o.after[i].text;
	rego_policy_unref(policy);
	return e;
}
