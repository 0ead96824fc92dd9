/* Prints Rego types, and type differences for error messages, as OPA does.
 *
 * If a line of an error would exceed WIDTH_MAX, both sides are printed again
 * with only the differing parts, and "..." replaces the rest. */
#include "rego/types/types.h"

enum {
	WIDTH_MAX = 80, /* characters per line */
	SHORT_MAX = 32, /* types up to this width are never abbreviated */
	DIFF_DEPTH_MAX = 8,
	DEPTH_UNLIMITED = -1, /* as a depth: print everything */
};

#define ELLIPSIS "..."

/* A comma-separated list between `open` and `close`. An empty list prints nothing. */
struct series {
	struct buf *out;
	const char *open, *close;
	size_t n;
};

/* Writes the separator before the next item, which the caller appends. */
static void
series_next(struct series *s)
{
	buf_add_c(s->out, s->n++ == 0 ? s->open : ", ");
}

static void
series_end(struct series *s)
{
	if (s->n > 0)
		buf_add_c(s->out, s->close);
}

static void print(const struct type *t, int depth, struct buf *out);

/* -- keys ----------------------------------------------------------------- */

/* Appends a JSON value as Go's %v prints it. */
static void
print_key(struct value key, struct buf *out)
{
	char scratch[VALUE_NUMBER_TEXT];

	switch ((enum value_tag)key.tag) {
	case VALUE_UNDEFINED:
	case VALUE_NULL:
		buf_add_c(out, "<nil>");
		break;
	case VALUE_FALSE:
	case VALUE_TRUE:
		buf_add_c(out, key.tag == VALUE_TRUE ? "true" : "false");
		break;
	case VALUE_INT:
	case VALUE_NUM:
		buf_add_str(out, value_number_text(key, scratch));
		break;
	case VALUE_STRING:
		buf_add_str(out, value_str(key));
		break;
	case VALUE_ARRAY:
	case VALUE_SET:
		for (uint32_t i = 0; i < key.len; i++) {
			buf_add_byte(out, i == 0 ? '[' : ' ');
			print_key(key.items[i], out);
		}
		buf_add_c(out, key.len == 0 ? "[]" : "]");
		break;
	case VALUE_OBJECT:
		for (uint32_t i = 0; i < key.len; i++) {
			buf_add_c(out, i == 0 ? "map[" : " ");
			print_key(key.pairs[i].key, out);
			buf_add_byte(out, ':');
			print_key(key.pairs[i].val, out);
		}
		buf_add_c(out, key.len == 0 ? "map[]" : "]");
		break;
	}
}

/* -- one type ------------------------------------------------------------- */

static void
print_list(const struct type_list *list, int depth, struct buf *out)
{
	struct series s = { out, "<", ">", 0 };

	for (size_t i = 0; i < list->n && (depth != 0 || i == 0); i++) {
		series_next(&s);
		if (depth == 0)
			buf_add_c(out, ELLIPSIS);
		else
			print(list->items[i], depth - (depth > 0), out);
	}
	series_end(&s);
}

static void
print_array(const struct type *t, int depth, struct buf *out)
{
	buf_add_c(out, "array");
	print_list(&t->array.list, depth, out);
	if (t->array.rest == NULL)
		return;
	buf_add_byte(out, '[');
	if (depth == 0)
		buf_add_c(out, ELLIPSIS);
	else
		print(t->array.rest, depth - (depth > 0), out);
	buf_add_byte(out, ']');
}

static void
print_object(const struct type *t, int depth, struct buf *out)
{
	struct series s = { out, "<", ">", 0 };
	int inner = depth - (depth > 0);

	buf_add_c(out, "object");
	for (size_t i = 0; i < t->object.n && (depth != 0 || i == 0); i++) {
		series_next(&s);
		if (depth == 0) {
			buf_add_c(out, ELLIPSIS);
			continue;
		}
		print_key(t->object.props[i].key, out);
		buf_add_c(out, ": ");
		print(t->object.props[i].type, inner, out);
	}
	series_end(&s);
	if (!t->object.open)
		return;
	buf_add_byte(out, '[');
	if (depth == 0) {
		buf_add_c(out, ELLIPSIS);
	} else {
		print(t->object.key, inner, out);
		buf_add_c(out, ": ");
		print(t->object.val, inner, out);
	}
	buf_add_byte(out, ']');
}

static void
print_set(const struct type *t, int depth, struct buf *out)
{
	buf_add_c(out, "set");
	if (t->of == NULL)
		return;
	buf_add_byte(out, '[');
	if (depth == 0)
		buf_add_c(out, ELLIPSIS);
	else
		print(t->of, depth - (depth > 0), out);
	buf_add_byte(out, ']');
}

static void
print_function(const struct type *t, int depth, struct buf *out)
{
	struct series s = { out, "", "", 0 };
	int inner = depth - (depth > 0);
	bool cut = depth == 0;

	buf_add_byte(out, '(');
	for (size_t i = 0; i < t->function.n && !cut; i++) {
		series_next(&s);
		print(t->function.args[i].type, inner, out);
	}
	if (cut && (t->function.n > 0 || t->function.variadic != NULL)) {
		buf_add_c(out, ELLIPSIS);
	} else if (t->function.variadic != NULL) {
		series_next(&s);
		print(t->function.variadic, inner, out);
		buf_add_c(out, ELLIPSIS);
	}
	buf_add_c(out, ") => ");
	if (cut && t->function.result.type != NULL)
		buf_add_c(out, ELLIPSIS);
	else
		print(t->function.result.type, inner, out);
}

/* Prints a type and elides everything more than `depth` levels down. */
static void
print(const struct type *t, int depth, struct buf *out)
{
	if (t == NULL) {
		buf_add_c(out, "???");
		return;
	}
	switch (t->kind) {
	case TYPE_NULL:
		buf_add_c(out, "null");
		break;
	case TYPE_BOOLEAN:
		buf_add_c(out, "boolean");
		break;
	case TYPE_NUMBER:
		buf_add_c(out, "number");
		break;
	case TYPE_STRING:
		buf_add_c(out, "string");
		break;
	case TYPE_ARRAY:
		print_array(t, depth, out);
		break;
	case TYPE_OBJECT:
		print_object(t, depth, out);
		break;
	case TYPE_SET:
		print_set(t, depth, out);
		break;
	case TYPE_UNION:
		buf_add_c(out, "any");
		print_list(&t->members, depth, out);
		break;
	case TYPE_FUNCTION:
		print_function(t, depth, out);
		break;
	case TYPE_RECURSIVE:
		buf_printf(out, "recursive(" STR_FMT ")", STR_ARG(t->recursive.name));
		break;
	}
}

void
type_print(const struct type *t, struct buf *out)
{
	print(t, DEPTH_UNLIMITED, out);
}

static size_t
width_from(const struct buf *out, size_t start)
{
	return utf8_count(str_from(out->data + start, out->len - start));
}

/* Prints a type in full if it fits SHORT_MAX, otherwise only its outermost level. */
static void
print_short(const struct type *t, struct buf *out)
{
	size_t start = out->len;

	print(t, DEPTH_UNLIMITED, out);
	if (width_from(out, start) <= SHORT_MAX)
		return;
	out->len = start;
	print(t, 0, out);
}

/* -- two types, side by side ---------------------------------------------- */

struct sides {
	struct buf *left, *right;
};

static void
add_to_both(const struct sides *s, const char *text)
{
	buf_add_c(s->left, text);
	buf_add_c(s->right, text);
}

static void
print_both_short(const struct type *a, const struct type *b, const struct sides *s)
{
	print_short(a, s->left);
	print_short(b, s->right);
}

static void diff(const struct type *a, const struct type *b, int depth, const struct sides *s);

static void
diff_arrays(const struct type *a, const struct type *b, int depth, const struct sides *s)
{
	if (a->array.list.n != b->array.list.n ||
	    (a->array.rest == NULL) != (b->array.rest == NULL)) {
		print(a, 1, s->left);
		print(b, 1, s->right);
		return;
	}
	add_to_both(s, "array");
	for (size_t i = 0; i < a->array.list.n; i++) {
		add_to_both(s, i == 0 ? "<" : ", ");
		diff(a->array.list.items[i], b->array.list.items[i], depth + 1, s);
	}
	if (a->array.list.n > 0)
		add_to_both(s, ">");
	if (a->array.rest == NULL)
		return;
	add_to_both(s, "[");
	diff(a->array.rest, b->array.rest, depth + 1, s);
	add_to_both(s, "]");
}

static void
prop_name(const struct type_prop *prop, struct series *s)
{
	series_next(s);
	print_key(prop->key, s->out);
	buf_add_c(s->out, ": ");
}

/* Prints the properties that differ between two objects. */
static void
diff_props(const struct type *a, const struct type *b, int depth, const struct sides *s)
{
	struct series left = { s->left, "<", ">", 0 };
	struct series right = { s->right, "<", ">", 0 };
	size_t i = 0, k = 0;
	bool same = false;

	while (i < a->object.n || k < b->object.n) {
		const struct type_prop *x = &a->object.props[i];
		const struct type_prop *y = &b->object.props[k];
		int order = i == a->object.n ? 1 :
		    k == b->object.n	     ? -1 :
					       value_cmp(x->key, y->key);

		i += order <= 0;
		k += order >= 0;
		if (order == 0 && type_cmp(x->type, y->type) == 0) {
			same = true;
			continue;
		}
		if (order <= 0)
			prop_name(x, &left);
		if (order >= 0)
			prop_name(y, &right);
		if (order < 0)
			print_short(x->type, s->left);
		else if (order > 0)
			print_short(y->type, s->right);
		else
			diff(x->type, y->type, depth + 1, s);
	}
	if (same) {
		series_next(&left);
		buf_add_c(s->left, ELLIPSIS);
		series_next(&right);
		buf_add_c(s->right, ELLIPSIS);
	}
	series_end(&left);
	series_end(&right);
}

static void
print_open(const struct type *t, struct buf *out)
{
	if (!t->object.open)
		return;
	buf_add_byte(out, '[');
	print_short(t->object.key, out);
	buf_add_c(out, ": ");
	print_short(t->object.val, out);
	buf_add_byte(out, ']');
}

static void
diff_objects(const struct type *a, const struct type *b, int depth, const struct sides *s)
{
	add_to_both(s, "object");
	diff_props(a, b, depth, s);
	if (!a->object.open || !b->object.open) {
		print_open(a, s->left);
		print_open(b, s->right);
		return;
	}
	add_to_both(s, "[");
	diff(a->object.key, b->object.key, depth + 1, s);
	add_to_both(s, ": ");
	diff(a->object.val, b->object.val, depth + 1, s);
	add_to_both(s, "]");
}

static bool
has_member(const struct type *t, const struct type *member)
{
	for (size_t i = 0; i < t->members.n; i++) {
		if (type_cmp(t->members.items[i], member) == 0)
			return true;
	}
	return false;
}

/* Prints the members of `a` that `b` lacks. Returns true if they share a member. */
static bool
print_exclusive_members(const struct type *a, const struct type *b, struct series *s)
{
	bool same = false;

	buf_add_c(s->out, "any");
	for (size_t i = 0; i < a->members.n; i++) {
		if (has_member(b, a->members.items[i])) {
			same = true;
			continue;
		}
		series_next(s);
		print_short(a->members.items[i], s->out);
	}
	return same;
}

static void
diff_unions(const struct type *a, const struct type *b, const struct sides *s)
{
	struct series left = { s->left, "<", ">", 0 };
	struct series right = { s->right, "<", ">", 0 };
	bool same = print_exclusive_members(a, b, &left);

	(void)print_exclusive_members(b, a, &right);
	if (same) {
		series_next(&left);
		buf_add_c(s->left, ELLIPSIS);
		series_next(&right);
		buf_add_c(s->right, ELLIPSIS);
	}
	series_end(&left);
	series_end(&right);
}

static void
diff_functions(const struct type *a, const struct type *b, int depth, const struct sides *s)
{
	add_to_both(s, "(");
	for (size_t i = 0; i < a->function.n; i++) {
		if (i > 0)
			add_to_both(s, ", ");
		diff(a->function.args[i].type, b->function.args[i].type, depth + 1, s);
	}
	add_to_both(s, ") => ");
	diff(a->function.result.type, b->function.result.type, depth + 1, s);
}

/* Prints as much of both types as is needed to show the difference. */
static void
diff(const struct type *a, const struct type *b, int depth, const struct sides *s)
{
	if (depth >= DIFF_DEPTH_MAX || a == NULL || b == NULL || a->kind != b->kind ||
	    type_cmp(a, b) == 0) {
		print_both_short(a, b, s);
	} else if (a->kind == TYPE_SET && a->of != NULL && b->of != NULL) {
		add_to_both(s, "set[");
		diff(a->of, b->of, depth + 1, s);
		add_to_both(s, "]");
	} else if (a->kind == TYPE_ARRAY) {
		diff_arrays(a, b, depth, s);
	} else if (a->kind == TYPE_OBJECT) {
		diff_objects(a, b, depth, s);
	} else if (a->kind == TYPE_UNION) {
		diff_unions(a, b, s);
	} else if (a->kind == TYPE_FUNCTION && a->function.n == b->function.n) {
		diff_functions(a, b, depth, s);
	} else {
		print_both_short(a, b, s);
	}
}

/* -- details of errors ---------------------------------------------------- */

static const char *
shared_kind(const struct type *a, const struct type *b)
{
	if (a == NULL || b == NULL || a->kind != b->kind)
		return NULL;
	return a->kind == TYPE_OBJECT ? "objects" :
	    a->kind == TYPE_ARRAY     ? "arrays" :
	    a->kind == TYPE_SET	      ? "sets" :
					NULL;
}

/* Appends both lines to `out` and frees them. */
static void
add_lines(struct buf *left, struct buf *right, struct buf *out)
{
	buf_add_str(out, buf_str(left));
	buf_add_byte(out, '\n');
	buf_add_str(out, buf_str(right));
	buf_fini(left);
	buf_fini(right);
}

static bool
too_wide(const struct buf *left, const struct buf *right)
{
	return width_from(left, 0) > WIDTH_MAX || width_from(right, 0) > WIDTH_MAX;
}

void
type_print_match(const struct type *left, const struct type *right, struct buf *out)
{
	struct buf a = { 0 }, b = { 0 };
	const char *kind = shared_kind(left, right);

	buf_add_c(&a, "left  : ");
	buf_add_c(&b, "right : ");
	print(left, DEPTH_UNLIMITED, &a);
	print(right, DEPTH_UNLIMITED, &b);
	if (too_wide(&a, &b)) {
		a.len = b.len = strlen("left  : ");
		diff(left, right, 0, &(struct sides){ &a, &b });
	}
	add_lines(&a, &b, out);
	if (kind != NULL)
		buf_printf(out,
		    "\nhint  : both sides are %s but their types "
		    "differ, so they can never be equal (see "
		    "https://www.openpolicyagent.org/docs/errors/"
		    "rego-type-error/match-error)",
		    kind);
}

static void
print_name(const struct type_arg *arg, struct buf *out)
{
	if (arg->name.len > 0)
		buf_printf(out, STR_FMT ": ", STR_ARG(arg->name));
}

/* Prints an argument like print_short(). The name counts toward the width. */
static void
print_short_arg(const struct type_arg *arg, struct buf *out)
{
	size_t start = out->len;

	print_name(arg, out);
	print(arg->type, DEPTH_UNLIMITED, out);
	if (width_from(out, start) <= SHORT_MAX)
		return;
	out->len = start;
	print_name(arg, out);
	print(arg->type, 0, out);
}

/* Prints an actual and an expected operand type, in detail only if they do not
 * unify. */
static void
diff_operands(const struct type *have, const struct type_arg *want, const struct sides *s)
{
	if (have != NULL && want->type != NULL && type_unifies(have, want->type)) {
		print_short(have, s->left);
		print_short_arg(want, s->right);
		return;
	}
	print_name(want, s->right);
	diff(have, want->type, 0, s);
}

struct operands {
	const struct type *const *have;
	size_t n_have;
	const struct type *function;
	size_t n_want;
};

static const struct type_arg *
expected_arg(const struct operands *o, size_t i)
{
	return i < o->function->function.n ? &o->function->function.args[i] :
					     &o->function->function.result;
}

static void
operands_in_full(const struct operands *o, const struct sides *s)
{
	struct series have = { s->left, "", "", 0 };
	struct series want = { s->right, "", "", 0 };

	for (size_t i = 0; i < o->n_have; i++) {
		series_next(&have);
		print(o->have[i], DEPTH_UNLIMITED, s->left);
	}
	for (size_t i = 0; i < o->n_want; i++) {
		series_next(&want);
		print_name(expected_arg(o, i), s->right);
		print(expected_arg(o, i)->type, DEPTH_UNLIMITED, s->right);
	}
	if (o->function->function.variadic == NULL)
		return;
	series_next(&want);
	print(o->function->function.variadic, DEPTH_UNLIMITED, s->right);
	buf_add_c(s->right, ELLIPSIS);
}

static void
operands_in_short(const struct operands *o, const struct sides *s)
{
	struct series have = { s->left, "", "", 0 };
	struct series want = { s->right, "", "", 0 };

	for (size_t i = 0; i < MAX(o->n_have, o->n_want); i++) {
		if (i < o->n_have)
			series_next(&have);
		if (i < o->n_want)
			series_next(&want);
		if (i < o->n_have && i < o->n_want) {
			diff_operands(o->have[i], expected_arg(o, i), s);
		} else if (i < o->n_have) {
			print_short(o->have[i], s->left);
		} else {
			print_short_arg(expected_arg(o, i), s->right);
		}
	}
	if (o->function->function.variadic == NULL)
		return;
	series_next(&want);
	print_short(o->function->function.variadic, s->right);
	buf_add_c(s->right, ELLIPSIS);
}

void
type_print_call(const struct type *const *have, size_t n, const struct type *function,
    bool with_result, struct buf *out)
{
	struct buf a = { 0 }, b = { 0 };
	struct sides sides = { &a, &b };
	struct operands o = { have, n, function, function->function.n };

	o.n_want += with_result && function->function.result.type != NULL;
	buf_add_c(&a, "have: (");
	buf_add_c(&b, "want: (");
	operands_in_full(&o, &sides);
	add_to_both(&sides, ")");
	if (too_wide(&a, &b)) {
		a.len = b.len = strlen("have: (");
		operands_in_short(&o, &sides);
		add_to_both(&sides, ")");
	}
	add_lines(&a, &b, out);
}
