/* Parses builtin signatures such as "(x: number) y: number" by recursive
 * descent. Signatures in builtin.def are trusted; those from applications must
 * first pass type_decl_is_valid(). */
#include "rego/types/types.h"

#include <assert.h>

enum {
	DECL_PARTS_MAX = 64, /* items per list */
	DECL_DEPTH_MAX = 32, /* nesting of types */
};

struct reader {
	struct arena *arena;
	const char *at;
	unsigned depth;
	bool failed; /* a syntax or limit error occurred */
};

static bool
consume(struct reader *r, const char *text)
{
	size_t len = strlen(text);

	if (strncmp(r->at, text, len) != 0)
		return false;
	r->at += len;
	return true;
}

static void
expect(struct reader *r, const char *text)
{
	r->failed |= !consume(r, text);
}

/* Returns true if a list of `n` items can take another and no error has occurred. */
static bool
has_room(struct reader *r, size_t n)
{
	r->failed |= n >= DECL_PARTS_MAX;
	return !r->failed;
}

static bool
is_name_byte(char c)
{
	return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
	    (c != '\0' && strchr("_-. ", c) != NULL);
}

/* Consumes and returns the name in "name: ". Consumes nothing if there is none. */
static struct str
read_name(struct reader *r)
{
	struct str name = { r->at, 0 };

	while (is_name_byte(name.p[name.len]))
		name.len++;
	if (strncmp(name.p + name.len, ": ", 2) != 0)
		return (struct str){ 0 };
	r->at += name.len + 2;
	return name;
}

static const struct type *read_type(struct reader *r);

/* Parses an optional "<a, b>" and returns the number of items. */
static size_t
read_list(struct reader *r, const struct type **items)
{
	size_t n = 0;

	if (!consume(r, "<"))
		return 0;
	do {
		if (!has_room(r, n))
			return n;
		items[n++] = read_type(r);
	} while (consume(r, ", "));
	expect(r, ">");
	return n;
}

/* Parses the members after "any". A union with one member is kept as written. */
static const struct type *
read_union(struct reader *r)
{
	const struct type *items[DECL_PARTS_MAX], *all = NULL;
	size_t n = read_list(r, items);

	if (n <= 1)
		return n == 0 ?
		    &type_any :
		    type_union(r->arena, arena_memdup(r->arena, items, sizeof(items[0])), 1);
	for (size_t i = 0; i < n; i++)
		all = type_or(r->arena, all, items[i]);
	return all;
}

static const struct type *
read_array(struct reader *r)
{
	const struct type *items[DECL_PARTS_MAX], *rest = NULL;
	size_t n = read_list(r, items);

	if (consume(r, "[")) {
		rest = read_type(r);
		expect(r, "]");
	}
	return type_array(r->arena, arena_memdup(r->arena, items, n * sizeof(items[0])), n, rest);
}

static const struct type *
read_object(struct reader *r)
{
	struct type_prop props[DECL_PARTS_MAX], *copy;
	const struct type *key, *val;
	size_t n = 0;

	if (consume(r, "<")) {
		do {
			if (!has_room(r, n))
				break;
			props[n].key = value_string(read_name(r));
			props[n++].type = read_type(r);
		} while (consume(r, ", "));
		expect(r, ">");
	}
	copy = arena_memdup(r->arena, props, n * sizeof(props[0]));
	if (!consume(r, "["))
		return type_object(r->arena, copy, n);
	key = read_type(r);
	expect(r, ": ");
	val = read_type(r);
	expect(r, "]");
	return type_object_open(r->arena, copy, n, key, val);
}

static const struct type *
read_set(struct reader *r)
{
	const struct type *of = NULL;

	if (consume(r, "[")) {
		of = read_type(r);
		expect(r, "]");
	}
	return type_set(r->arena, of);
}

static const struct type *
read_type_inside(struct reader *r)
{
	if (consume(r, "any"))
		return read_union(r);
	if (consume(r, "array"))
		return read_array(r);
	if (consume(r, "object"))
		return read_object(r);
	if (consume(r, "set"))
		return read_set(r);
	if (consume(r, "boolean"))
		return &type_boolean;
	if (consume(r, "number"))
		return &type_number;
	if (consume(r, "string"))
		return &type_string;
	expect(r, "null");
	return &type_null;
}

static const struct type *
read_type(struct reader *r)
{
	const struct type *type = &type_null;

	r->failed |= ++r->depth > DECL_DEPTH_MAX;
	if (!r->failed)
		type = read_type_inside(r);
	r->depth--;
	return type;
}

static struct type_arg
read_arg(struct reader *r)
{
	struct str name = read_name(r);

	return (struct type_arg){ name, read_type(r) };
}

/* Parses a signature. Returns NULL if it is invalid. */
static const struct type *
read_function(struct arena *arena, const char *decl)
{
	struct reader r = { .arena = arena, .at = decl };
	struct type_arg args[DECL_PARTS_MAX], result = { 0 }, arg;
	const struct type *variadic = NULL;
	struct type *function;
	size_t n = 0;

	expect(&r, "(");
	while (*r.at != ')' && has_room(&r, n)) {
		arg = read_arg(&r);
		if (consume(&r, "..."))
			variadic = arg.type;
		else
			args[n++] = arg;
		if (!consume(&r, ", "))
			break;
	}
	expect(&r, ")");
	if (consume(&r, " "))
		result = read_arg(&r);
	if (r.failed || *r.at != '\0')
		return NULL;
	function = (struct type *)type_function(arena,
	    arena_memdup(arena, args, n * sizeof(args[0])), n, result);
	function->function.variadic = variadic;
	return function;
}

bool
type_decl_is_valid(const char *decl, unsigned arity)
{
	struct arena *arena = arena_new();
	const struct type *type = read_function(arena, decl);
	bool fits = type != NULL && type->function.n == arity && type->function.variadic == NULL &&
	    type->function.result.type != NULL;

	arena_free(arena);
	return fits;
}

const struct type *
type_from_decl(struct arena *arena, const char *decl)
{
	const struct type *type = read_function(arena, decl);

	assert(type != NULL);
	return type;
}
