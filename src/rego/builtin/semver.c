/* semver.compare and semver.is_valid: Semantic Versioning 2.0.0, with an
 * optional leading "v". */
#include <stdckdint.h>

#include "rego/builtin/helpers.h"

struct semver {
	int64_t parts[3]; /* major, minor, patch */
	struct str pre; /* pre-release such as "rc.1"; may be empty */
};

static bool
is_digits(struct str s)
{
	size_t i;

	for (i = 0; i < s.len; i++)
		if (s.p[i] < '0' || s.p[i] > '9')
			return false;
	return s.len > 0;
}

/* Splits `s` at the first `c`. Returns false if there is none; `*before` is
 * then all of `s`. */
static bool
cut(struct str s, char c, struct str *before, struct str *rest)
{
	const char *at = s.len == 0 ? NULL : memchr(s.p, c, s.len);

	*before = s;
	*rest = str_from(s.p + s.len, 0);
	if (at == NULL)
		return false;
	before->len = (size_t)(at - s.p);
	*rest = str_from(at + 1, s.len - before->len - 1);
	return true;
}

/* Parses an unsigned number without leading zeros. */
static bool
read_number(struct str s, int64_t *ret)
{
	int64_t n = 0;
	size_t i;

	if (!is_digits(s) || (s.len > 1 && s.p[0] == '0'))
		return false;
	for (i = 0; i < s.len; i++)
		if (ckd_mul(&n, n, 10) || ckd_add(&n, n, s.p[i] - '0'))
			return false;
	*ret = n;
	return true;
}

/* Validates dot-separated identifiers. With `strict`, numeric ones must not
 * have leading zeros. */
static bool
identifiers_ok(struct str s, bool strict)
{
	struct str id, rest = s;
	bool more = true;
	size_t i;

	while (more) {
		more = cut(rest, '.', &id, &rest);
		if (id.len == 0)
			return false;
		for (i = 0; i < id.len; i++) {
			char c = id.p[i];

			if (!((c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') ||
				(c >= 'A' && c <= 'Z') || c == '-'))
				return false;
		}
		if (strict && id.len > 1 && id.p[0] == '0' && is_digits(id))
			return false;
	}
	return true;
}

static bool
parse(struct str s, struct semver *ret)
{
	struct semver v = { 0 };
	struct str core, meta, part;
	int i;

	if (s.len > 0 && s.p[0] == 'v')
		s = str_from(s.p + 1, s.len - 1);
	if (cut(s, '+', &core, &meta) && !identifiers_ok(meta, false))
		return false;
	if (cut(core, '-', &core, &v.pre) && !identifiers_ok(v.pre, true))
		return false;
	for (i = 0; i < 3; i++)
		if (cut(core, '.', &part, &core) != (i < 2) || !read_number(part, &v.parts[i]))
			return false;
	*ret = v;
	return true;
}

/* Numeric identifiers sort first and by value; the others sort bytewise. */
static int
compare_identifiers(struct str a, struct str b)
{
	bool a_number = is_digits(a), b_number = is_digits(b);

	if (a_number != b_number)
		return a_number ? -1 : 1;
	if (a_number && a.len != b.len)
		return a.len < b.len ? -1 : 1;
	return str_cmp(a, b);
}

static int
compare_pre(struct str a, struct str b)
{
	struct str x, y;
	bool more_a = true, more_b = true;
	int c;

	if (a.len == 0 || b.len == 0) /* a release follows its pre-releases */
		return (a.len == 0) - (b.len == 0);
	while (more_a && more_b) {
		more_a = cut(a, '.', &x, &a);
		more_b = cut(b, '.', &y, &b);
		c = compare_identifiers(x, y);
		if (c != 0)
			return c < 0 ? -1 : 1;
	}
	return more_a - more_b;
}

static int
compare(const struct semver *a, const struct semver *b)
{
	int i;

	for (i = 0; i < 3; i++)
		if (a->parts[i] != b->parts[i])
			return a->parts[i] < b->parts[i] ? -1 : 1;
	return compare_pre(a->pre, b->pre);
}

enum builtin_status
builtin_semver_compare(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct semver v[2];
	int i;

	for (i = 0; i < 2; i++)
		if (!parse(value_str(args[i]), &v[i]))
			return builtin_fail(ctx,
			    "operand %d: string \"" STR_FMT "\" is not a valid SemVer", i + 1,
			    STR_ARG(value_str(args[i])));
	*ret = value_int(compare(&v[0], &v[1]));
	return BUILTIN_OK;
}

enum builtin_status
builtin_semver_is_valid(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct semver v;

	UNUSED(ctx);
	return builtin_bool(args[0].tag == VALUE_STRING && parse(value_str(args[0]), &v), ret);
}
