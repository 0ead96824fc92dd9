/* The builtin registry: the table generated from builtin.def, lookup by name,
 * and operand type checks before each call. */
#include "rego/builtin/builtin.h"

#include <assert.h>
#include <pthread.h>

#include "rego/builtin/helpers.h"

/* The type letters in the `operands` column of builtin.def. */
static const struct {
	const char *name;
	unsigned tags; /* bit set of value tags */
} kinds[] = {
	['n'] = { "number", 1u << VALUE_INT | 1u << VALUE_NUM },
	['i'] = { "integer", 1u << VALUE_INT | 1u << VALUE_NUM },
	['s'] = { "string", 1u << VALUE_STRING },
	['b'] = { "boolean", 1u << VALUE_FALSE | 1u << VALUE_TRUE },
	['z'] = { "null", 1u << VALUE_NULL },
	['a'] = { "array", 1u << VALUE_ARRAY },
	['o'] = { "object", 1u << VALUE_OBJECT },
	['t'] = { "set", 1u << VALUE_SET },
	['*'] = { "any", ~0u },
};

/* Records the error for an operand that matches none of the `n` type letters in
 * `spec`. */
static void
operand_type_error(struct builtin_ctx *ctx, unsigned pos, const char *spec, size_t n,
    struct value got)
{
	struct buf want = { 0 };
	size_t i;

	if (n > 1)
		buf_add_c(&want, "one of {");
	for (i = 0; i < n; i++) {
		if (i > 0)
			buf_add_c(&want, ", ");
		buf_add_c(&want, kinds[(unsigned char)spec[i]].name);
	}
	if (n > 1)
		buf_add_c(&want, "}");
	(void)builtin_operand_fail(ctx, pos, buf_cstr(&want), got);
	buf_fini(&want);
}

/* Checks the operands against a spec such as "n,ta". Returns false and records
 * an error on a mismatch. */
static bool
check_operands(struct builtin_ctx *ctx, const char *spec, const struct value *args)
{
	for (unsigned i = 0; *spec != '\0'; i++) {
		const char *first = spec;
		unsigned tags = 0;

		for (; *spec != ',' && *spec != '\0'; spec++)
			tags |= kinds[(unsigned char)*spec].tags;
		if ((tags >> args[i].tag & 1) == 0) {
			operand_type_error(ctx, i + 1, first, (size_t)(spec - first), args[i]);
			return false;
		}
		spec += *spec == ',';
	}
	return true;
}

#define X(fn, name, infix, arity, flags, operands, type, help) \
	static enum builtin_status checked_##fn(struct builtin_ctx *ctx, const struct value *args, \
	    struct value *ret) \
	{ \
		ctx->diag.text[0] = '\0'; \
		if (!check_operands(ctx, operands, args)) \
			return BUILTIN_TYPE_ERROR; \
		return builtin_##fn(ctx, args, ret); \
	}
#define N(name, infix, arity, flags, type, help)
#include "rego/builtin/builtin.def"
#undef X
#undef N

static const struct builtin table[] = {
#define X(fn, name, infix, arity, flags, operands, type, help) \
	{ name, infix, arity, flags, checked_##fn, type, help, NULL, NULL },
#define N(name, infix, arity, flags, type, help) \
	{ name, infix, arity, flags, NULL, type, help, NULL, NULL },
#include "rego/builtin/builtin.def"
#undef X
#undef N
};

bool
builtin_accepts_operand(const struct builtin *builtin, unsigned operand, struct value v)
{
	static const char *const specs[ARRAY_LEN(table)] = {
#define X(fn, name, infix, arity, flags, operands, type, help) operands,
#define N(name, infix, arity, flags, type, help) "",
#include "rego/builtin/builtin.def"
#undef X
#undef N
	};
	const char *spec = builtin_find(str_from_c(builtin->name)) == builtin ?
	    specs[builtin - table] :
	    "";
	unsigned tags = 0;

	for (unsigned i = 0; *spec != '\0' && i <= operand; spec++)
		if (*spec == ',')
			i++;
		else if (i == operand)
			tags |= kinds[(unsigned char)*spec].tags;
	return tags == 0 || (tags >> v.tag & 1) != 0;
}

/* An open-addressing hash table by name, because several compiler stages look
 * up every call and variable. The keys are fixed, so a simple hash function is
 * safe. */
enum { NAME_SLOTS = 1024 };
_Static_assert(ARRAY_LEN(table) < NAME_SLOTS / 2, "the hash table must stay less than half full");

static struct slot {
	const struct builtin *builtin; /* NULL = empty */
	size_t len; /* length of the name */
} by_name[NAME_SLOTS];

/* Returns the slot that holds `name`, or the empty slot where it belongs. */
static struct slot *
find_slot(struct str name)
{
	size_t at = name.len;

	if (name.len > 0)
		at += 7 * (size_t)(unsigned char)name.p[0] +
		    53 * (size_t)(unsigned char)name.p[name.len / 2] +
		    199 * (size_t)(unsigned char)name.p[name.len - 1];
	for (;; at++) {
		struct slot *slot = &by_name[at % NAME_SLOTS];

		if (slot->builtin == NULL || str_eq(name, str_from(slot->builtin->name, slot->len)))
			return slot;
	}
}

static void
fill_slots(void)
{
	for (size_t i = 0; i < ARRAY_LEN(table); i++) {
		struct str name = str_from_c(table[i].name);

		*find_slot(name) = (struct slot){ &table[i], name.len };
	}
}

const struct builtin *
builtin_find(struct str name)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	MUST(pthread_once(&once, fill_slots) == 0);
	return find_slot(name)->builtin;
}

bool
builtin_is_pure(const struct builtin *builtin)
{
	return builtin->fn != NULL && builtin->custom == NULL &&
	    (builtin->flags & (BUILTIN_NONDET | BUILTIN_HOST | BUILTIN_VOID)) == 0 &&
	    /* The result depends on the current time. */
	    !str_starts_with(str_from_c(builtin->name), STR("crypto.x509."));
}

const struct builtin *
builtin_all(size_t *ret_n)
{
	*ret_n = ARRAY_LEN(table);
	return table;
}
