/* Finds METADATA blocks among a module's comments, attaches them to packages
 * and rules, and converts them to Rego values. */
#include "rego/syntax/annotations.h"

#include <assert.h>
#include <stdlib.h>

#include "rego/syntax/print.h"
#include "rego/syntax/visit.h"

const char *
ast_scope_name(enum ast_scope scope)
{
	static const char *const names[] = { "", "rule", "document", "package", "subpackages", "" };

	assert((size_t)scope < ARRAY_LEN(names));
	return names[scope];
}

/* -- blocks --------------------------------------------------------------- */

static bool
begins_block(const struct ast_comment *comment)
{
	struct str s = comment->text;

	while (s.len > 0 && strchr(" \t\v\f\r", s.p[0]) != NULL)
		s.p++, s.len--;
	return comment->loc.col == 1 && str_starts_with(s, STR("METADATA"));
}

static bool
ends_block(const struct ast_comment *comment)
{
	return comment->loc.col != 1 || comment->loc.row - 1 != comment[-1].loc.row ||
	    begins_block(comment);
}

void
annotations_parse(struct arena *arena, struct str source, struct ast_comment *comments, size_t n,
    struct ast_annotations *ret, struct rego_errors *errors)
{
	VEC(struct ast_annotation *) list = { 0 };
	size_t i = 0;

	while (i < n) {
		struct ast_annotation *annotation;
		struct ast_loc loc;
		const char *error;
		size_t first = i++;

		if (!begins_block(&comments[first]))
			continue;
		while (i < n && !ends_block(&comments[i]))
			i++;
		if (annotation_parse(arena, &comments[first], &comments[first + 1], i - first - 1,
			&annotation, &error, &loc) == OK) {
			comments[first].loc = annotation->loc;
			avec_push(arena, &list, annotation);
			continue;
		}
		rego_error_add(errors, REGO_PARSE, &loc, "%s", error);
		if (source.p != NULL)
			rego_error_set_source_line(errors, source, loc.offset);
	}
	ret->items = list.items;
	ret->n = list.n;
}

/* -- attachment to statements -- */

/* A package clause, import or rule, for lookup by row. */
struct statement {
	unsigned row;
	size_t order;
	struct ast_rule *rule; /* NULL for an import or the package */
	bool import;
};

static int
statement_cmp(const void *a, const void *b)
{
	const struct statement *x = a, *y = b;

	if (x->row != y->row)
		return x->row < y->row ? -1 : 1;
	return x->order < y->order ? -1 : x->order > y->order;
}

static struct statement *
list_statements(struct arena *arena, const struct ast_module *module, size_t *ret_n)
{
	size_t n = 1 + module->n_imports + module->n_rules, at = 0;
	struct statement *list = arena_array(arena, n, sizeof(*list));

	list[at++] = (struct statement){ module->package_loc.row, 0, NULL, false };
	for (size_t i = 0; i < module->n_imports; i++, at++)
		list[at] = (struct statement){ module->imports[i].loc.row, at, NULL, true };
	for (size_t i = 0; i < module->n_rules; i++, at++)
		list[at] = (struct statement){ module->rules[i]->loc.row, at, module->rules[i],
			false };
	qsort(list, n, sizeof(*list), statement_cmp);
	*ret_n = n;
	return list;
}

/* Returns the first statement below `row`, or NULL. */
static const struct statement *
statement_below(const struct statement *list, size_t n, unsigned row)
{
	size_t from = 0, to = n;

	while (from < to) {
		size_t middle = from + (to - from) / 2;

		if (list[middle].row > row)
			to = middle;
		else
			from = middle + 1;
	}
	return from < n ? &list[from] : NULL;
}

static bool
is_ground(const struct ast_term *term)
{
	switch (term->kind) {
	case TERM_SCALAR:
		return true;
	case TERM_ARRAY:
	case TERM_SET:
		for (size_t i = 0; i < term->list.n; i++)
			if (!is_ground(term->list.items[i]))
				return false;
		return true;
	case TERM_REF:
		for (size_t i = 1; i < term->list.n; i++)
			if (!is_ground(term->list.items[i]))
				return false;
		return true;
	default:
		return false;
	}
}

struct ast_list
annotation_rule_path(struct arena *arena, const struct ast_rule *rule)
{
	const struct ast_list *package = &rule->module->package->list;
	const struct ast_list *ref = &rule->head.ref->list;
	struct ast_list path = { .n = package->n };
	struct ast_term *name = arena_memdup(arena, ref->items[0], sizeof(*name));

	path.items = arena_array(arena, package->n + ref->n, sizeof(*path.items));
	memcpy(path.items, package->items, package->n * sizeof(*path.items));
	if (name->kind == TERM_VAR) {
		struct str var = name->var;

		name->kind = TERM_SCALAR;
		name->scalar = value_string(var);
	}
	path.items[path.n++] = name;
	for (size_t i = 1; i < ref->n && is_ground(ref->items[i]); i++)
		path.items[path.n++] = ref->items[i];
	return path;
}

static bool
check_scope(const struct ast_annotation *a, const struct statement *below,
    struct rego_errors *errors)
{
	bool of_rule = a->scope == SCOPE_RULE || a->scope == SCOPE_DOCUMENT;
	bool of_package = a->scope == SCOPE_PACKAGE || a->scope == SCOPE_SUBPACKAGES;
	const char *have = below == NULL ? NULL :
	    below->import		 ? "import" :
	    below->rule != NULL		 ? "rule" :
					   "package";

	if (of_rule && below != NULL && below->rule != NULL)
		return true;
	if (of_package && below != NULL && !below->import && below->rule == NULL)
		return true;
	if (of_rule || of_package)
		rego_error_add(errors, REGO_PARSE, &a->loc,
		    "annotation scope '" STR_FMT "' must be applied to %s%s%s%s",
		    STR_ARG(a->scope_text), of_rule ? "rule" : "package",
		    have == NULL ? "" : " (have ", have == NULL ? "" : have,
		    have == NULL ? "" : ")");
	else
		rego_error_add(errors, REGO_PARSE, &a->loc,
		    "invalid annotation scope '" STR_FMT
		    "'. Use one of 'rule', 'document', 'package', or 'subpackages'",
		    STR_ARG(a->scope_text));
	return false;
}

static void
default_scope(struct ast_annotation *a, const struct statement *below)
{
	if (a->scope != SCOPE_NONE || below == NULL)
		return;
	if (below->import) {
		a->scope_text = STR("import");
		return;
	}
	a->scope = below->rule == NULL ? SCOPE_PACKAGE :
	    a->entrypoint	       ? SCOPE_DOCUMENT :
					 SCOPE_RULE;
	a->scope_text = str_from_c(ast_scope_name(a->scope));
}

static bool
attach(struct arena *arena, struct ast_module *module, struct ast_annotation *a,
    const struct statement *below, struct rego_errors *errors)
{
	bool ok;

	a->module = module;
	if (below != NULL && !below->import) {
		a->rule = below->rule;
		a->path = a->rule == NULL ? module->package->list :
					    annotation_rule_path(arena, a->rule);
	}
	default_scope(a, below);
	ok = check_scope(a, below, errors);
	if (a->entrypoint && a->scope != SCOPE_DOCUMENT && a->scope != SCOPE_PACKAGE) {
		rego_error_add(errors, REGO_PARSE, &a->loc,
		    "annotation entrypoint applied to non-document or package scope '" STR_FMT "'",
		    STR_ARG(a->scope_text));
		ok = false;
	}
	return ok;
}

/* -- annotations of rules -- */

/* The annotations that share one path, in source order. */
struct group {
	VEC(struct ast_annotation *) documents;
	VEC(struct ast_annotation *) rules;
	size_t next; /* first entry of `rules` not yet passed */
	VEC(struct ast_annotation *) unclaimed; /* passed but not yet claimed by a rule */
};

enum { DOCUMENTS_MAX = 100 }; /* per path; two already fail compilation */

static struct str
path_key(struct arena *arena, const struct ast_list *path)
{
	struct ast_term ref = ast_ref_from_list(*path);
	struct buf text = { 0 };

	print_term(&ref, &text);
	return buf_move(arena, &text);
}

/* Assigns a rule its annotations: all document-scoped ones of its path, and the
 * rule-scoped ones above it that no earlier rule has claimed. The rule claims
 * the last of these. */
static void
assign_to_rule(struct arena *arena, struct group *group, struct ast_rule *rule)
{
	VEC(struct ast_annotation *) list = { 0 };
	size_t d = 0, r = 0;

	while (group->next < group->rules.n &&
	    group->rules.items[group->next]->loc.row < rule->loc.row)
		avec_push(arena, &group->unclaimed, group->rules.items[group->next++]);
	while (d < group->documents.n || r < group->unclaimed.n) {
		if (r == group->unclaimed.n ||
		    (d < group->documents.n &&
			group->documents.items[d]->loc.row < group->unclaimed.items[r]->loc.row))
			avec_push(arena, &list, group->documents.items[d++]);
		else
			avec_push(arena, &list, group->unclaimed.items[r++]);
	}
	if (group->unclaimed.n > 0)
		group->unclaimed.n--;
	rule->annotations = (struct ast_annotations){ list.items, list.n };
}

static struct group *
get_group(struct arena *arena, struct map *groups, const struct ast_list *path)
{
	struct str key = path_key(arena, path);
	struct group *group = map_get(groups, key);

	if (group == NULL) {
		group = arena_zalloc(arena, sizeof(*group));
		map_put(groups, key, group);
	}
	return group;
}

static void
assign_to_rules(struct arena *arena, struct ast_module *module)
{
	struct map groups = { 0 };

	for (size_t i = 0; i < module->annotations.n; i++) {
		struct ast_annotation *a = module->annotations.items[i];
		struct group *group;

		if (a->scope != SCOPE_RULE && a->scope != SCOPE_DOCUMENT)
			continue;
		group = get_group(arena, &groups, &a->path);
		if (a->scope == SCOPE_RULE)
			avec_push(arena, &group->rules, a);
		else if (group->documents.n < DOCUMENTS_MAX)
			avec_push(arena, &group->documents, a);
	}
	for (size_t i = 0; groups.n > 0 && i < module->n_rules; i++) {
		struct ast_list path = annotation_rule_path(arena, module->rules[i]);

		assign_to_rule(arena, get_group(arena, &groups, &path), module->rules[i]);
	}
	map_fini(&groups);
}

static void
add_own_annotation(struct arena *arena, struct ast_annotation *a)
{
	struct ast_annotations own;

	if (a->scope != SCOPE_RULE)
		return;
	own = a->rule->own_annotations;
	/* The capacity doubles at each power of two. */
	if ((own.n & (own.n - 1)) == 0) {
		struct ast_annotation **grown = arena_array(arena, own.n == 0 ? 1 : 2 * own.n,
		    sizeof(*grown));

		for (size_t i = 0; i < own.n; i++)
			grown[i] = own.items[i];
		own.items = grown;
	}
	own.items[own.n++] = a;
	a->rule->own_annotations = own;
}

bool
annotations_attach(struct arena *arena, struct ast_module *module, struct rego_errors *errors)
{
	bool ok = true;
	struct statement *list;
	size_t n;

	if (module->annotations.n == 0)
		return true;
	list = list_statements(arena, module, &n);
	for (size_t i = 0; i < module->annotations.n; i++) {
		struct ast_annotation *a = module->annotations.items[i];

		if (!attach(arena, module, a, statement_below(list, n, a->loc.row), errors))
			ok = false;
	}
	if (ok)
		assign_to_rules(arena, module);
	for (size_t i = 0; ok && i < module->annotations.n; i++)
		add_own_annotation(arena, module->annotations.items[i]);
	return ok;
}

bool
ast_annotations(struct arena *arena, struct ast_module *module, struct rego_errors *errors)
{
	size_t n = errors->list.n;

	if (module->annotated)
		return true;
	module->annotated = true;
	annotations_parse(arena, (struct str){ NULL, 0 }, module->comments, module->n_comments,
	    &module->annotations, errors);
	return errors->list.n == n && annotations_attach(arena, module, errors);
}

/* -- values --------------------------------------------------------------- */

struct fields {
	struct value_pair *pairs;
	size_t n;
};

static void
add(struct fields *f, const char *name, struct value v)
{
	f->pairs[f->n++] = (struct value_pair){ value_string_c(name), v };
}

static void
add_text(struct fields *f, const char *name, struct str s)
{
	if (s.len > 0)
		add(f, name, value_string(s));
}

static struct value
string_pair_object(struct arena *arena, const char *first, struct str a, const char *second,
    struct str b)
{
	struct fields f = { arena_array(arena, 2, sizeof(*f.pairs)), 0 };

	add_text(&f, first, a);
	add_text(&f, second, b);
	return value_object_from(f.pairs, f.n);
}

struct value
annotation_path(struct arena *arena, const struct ast_list *path, size_t from)
{
	struct value *items = arena_array(arena, path->n, sizeof(*items));
	size_t n = 0;

	for (size_t i = from; i < path->n; i++) {
		const struct ast_term *part = path->items[i];
		struct buf text = { 0 };

		if (part->kind == TERM_SCALAR) {
			items[n++] = part->scalar;
			continue;
		}
		print_term(part, &text);
		items[n++] = value_string(buf_move(arena, &text));
	}
	return value_array(items, n);
}

static struct value
schemas_value(struct arena *arena, const struct ast_annotation *a)
{
	struct value *items = arena_array(arena, a->n_schemas, sizeof(*items));

	for (size_t i = 0; i < a->n_schemas; i++) {
		const struct ast_schema *schema = &a->schemas[i];
		struct fields f = { arena_array(arena, 2, sizeof(*f.pairs)), 0 };

		add(&f, "path", annotation_path(arena, &schema->path->list, 0));
		if (schema->schema != NULL)
			add(&f, "schema", annotation_path(arena, &schema->schema->list, 0));
		else
			add(&f, "definition", schema->definition);
		items[i] = value_object_from(f.pairs, f.n);
	}
	return value_array(items, a->n_schemas);
}

static struct value
lists_value(struct arena *arena, const struct ast_annotation *a, bool authors)
{
	size_t n = authors ? a->n_authors : a->n_resources;
	struct value *items = arena_array(arena, n, sizeof(*items));

	for (size_t i = 0; i < n; i++)
		items[i] = authors ? string_pair_object(arena, "name", a->authors[i].name, "email",
					 a->authors[i].email) :
				     string_pair_object(arena, "ref", a->resources[i].ref,
					 "description", a->resources[i].description);
	return value_array(items, n);
}

struct value
annotation_value(struct arena *arena, const struct ast_annotation *a)
{
	struct fields f = { arena_array(arena, 10, sizeof(*f.pairs)), 0 };

	add_text(&f, "scope", a->scope_text);
	add_text(&f, "title", a->title);
	if (a->entrypoint)
		add(&f, "entrypoint", value_bool(true));
	add_text(&f, "description", a->description);
	if (a->n_organizations > 0) {
		struct value *items = arena_array(arena, a->n_organizations, sizeof(*items));

		for (size_t i = 0; i < a->n_organizations; i++)
			items[i] = value_string(a->organizations[i]);
		add(&f, "organizations", value_array(items, a->n_organizations));
	}
	if (a->n_resources > 0)
		add(&f, "related_resources", lists_value(arena, a, false));
	if (a->n_authors > 0)
		add(&f, "authors", lists_value(arena, a, true));
	if (a->n_schemas > 0)
		add(&f, "schemas", schemas_value(arena, a));
	if (value_defined(a->custom))
		add(&f, "custom", a->custom);
	if (value_defined(a->labels))
		add(&f, "labels", a->labels);
	return value_object_from(f.pairs, f.n);
}
