/* glob.match and glob.quote_meta. A glob is translated to a regular expression,
 * so matching takes linear time. Short ASCII globs use a bit-parallel NFA
 * simulation instead.
 *
 *   *              any characters except delimiters
 *   **             any characters
 *   ?              one character except a delimiter
 *   [abc] [a-c]    one of these characters
 *   [!abc] [!a-c]  any other character
 *   {a,b*}         one of the alternatives
 *   \x             the character x
 *
 * Brackets hold either one range or a list in which '-' is literal. ']' is
 * literal, and so are ',' and '}' outside braces. */
#include "rego/builtin/glob_matcher.h"
#include "rego/builtin/regex_cache.h"
#include "rego/builtin/helpers.h"

enum {
	PLAIN_MAX = 1000, /* bytes; a glob this short always compiles */
	SHORT_MAX = 63, /* bytes; the NFA states fit in 64 bits */
	SHORT_DELIMITERS_MAX = 16,
	RUNE_STEPS = 16, /* to translate one character of a glob, or one delimiter */
};

struct translation {
	struct builtin_ctx *ctx;
	struct str glob;
	size_t at;
	unsigned depth; /* number of open braces */
	struct value delimiters; /* an array of strings */
	struct sink out;
	const char *error; /* syntax error at offset `at`, or NULL */
};

static bool
at_end(const struct translation *t)
{
	return t->at >= t->glob.len;
}

static uint32_t
next_rune(struct translation *t)
{
	uint32_t rune;

	t->at += utf8_decode(t->glob.p + t->at, t->glob.len - t->at, &rune);
	return rune;
}

/* Appends a literal rune in a form that is valid inside and outside brackets. */
static void
add_rune(struct translation *t, uint32_t rune)
{
	char text[16];

	(void)snprintf(text, sizeof(text), "\\x{%x}", (unsigned)rune);
	sink_c(&t->out, text);
}

/* Appends a pattern for one rune that is not a delimiter. */
static void
add_single(struct translation *t)
{
	uint32_t rune;
	size_t i;

	if (t->delimiters.len == 0) {
		sink_c(&t->out, "(?s:.)");
		return;
	}
	sink_c(&t->out, "[^");
	for (i = 0; i < t->delimiters.len; i++) {
		struct str s = value_str(t->delimiters.items[i]);

		(void)utf8_decode(s.p, s.len, &rune);
		add_rune(t, rune);
	}
	sink_byte(&t->out, ']');
}

static bool
fail(struct translation *t, const char *error)
{
	t->error = error;
	return false;
}

/* Translates a character list from `from` to the closing bracket. */
static bool
add_list(struct translation *t, bool negated, size_t from)
{
	bool any = false, escaped = false;
	uint32_t rune;

	t->at = from;
	sink_c(&t->out, negated ? "[^" : "[");
	while (!at_end(t)) {
		rune = next_rune(t);
		if (!escaped && rune == ']') {
			sink_byte(&t->out, ']');
			return any || fail(t, "could not parse range");
		}
		if (!escaped && rune == '\\') {
			escaped = true;
			continue;
		}
		escaped = false;
		any = true;
		add_rune(t, rune);
	}
	return fail(t, "unexpected end of input");
}

/* Translates the rest of a range, starting at its '-'. */
static bool
add_range(struct translation *t, bool negated, uint32_t lo)
{
	uint32_t hi;

	t->at++;
	if (at_end(t))
		return fail(t, "unexpected end of input");
	hi = next_rune(t);
	if (at_end(t))
		return fail(t, "unexpected end of input");
	if (next_rune(t) != ']')
		return fail(t, "expected close range character");
	if (hi < lo)
		return fail(t, "range hi character is less than lo");
	sink_c(&t->out, negated ? "[^" : "[");
	add_rune(t, lo);
	sink_byte(&t->out, '-');
	add_rune(t, hi);
	sink_byte(&t->out, ']');
	return true;
}

/* Translates a character class after its '['. */
static bool
add_class(struct translation *t)
{
	bool negated = !at_end(t) && t->glob.p[t->at] == '!';
	size_t from;
	uint32_t lo;

	t->at += negated;
	if (at_end(t))
		return fail(t, "unexpected end of input");
	from = t->at;
	lo = next_rune(t);
	if (!at_end(t) && t->glob.p[t->at] == '-')
		return add_range(t, negated, lo);
	return add_list(t, negated, from);
}

static bool
add_element(struct translation *t)
{
	uint32_t rune = next_rune(t);

	switch (rune) {
	case '*':
		if (!at_end(t) && t->glob.p[t->at] == '*') {
			t->at++;
			sink_c(&t->out, "(?s:.*)");
		} else {
			add_single(t);
			sink_byte(&t->out, '*');
		}
		return true;
	case '?':
		add_single(t);
		return true;
	case '[':
		return add_class(t);
	case '{':
		t->depth++;
		sink_c(&t->out, "(?:");
		return true;
	case '\\':
		if (at_end(t))
			return fail(t, "trailing backslash");
		add_rune(t, next_rune(t));
		return true;
	default:
		break;
	}
	if (t->depth > 0 && rune == ',') {
		sink_byte(&t->out, '|');
	} else if (t->depth > 0 && rune == '}') {
		t->depth--;
		sink_byte(&t->out, ')');
	} else {
		add_rune(t, rune);
	}
	return true;
}

/* Translates the glob to an anchored regular expression. */
static enum builtin_status
translate(struct translation *t, struct value *ret)
{
	struct builtin_ctx *ctx = t->ctx;
	uint64_t runes = t->glob.len;

	for (size_t i = 0; i < t->glob.len; i++) /* Each wildcard lists the delimiters. */
		runes += t->glob.p[i] == '*' || t->glob.p[i] == '?' ? t->delimiters.len : 0;
	if (!builtin_charge_steps(ctx, RUNE_STEPS * runes))
		return BUILTIN_HALT;
	sink_init(&t->out, ctx);
	sink_c(&t->out, "\\A(?:");
	while (t->error == NULL && !at_end(t) && !t->out.full)
		(void)add_element(t);
	if (t->error == NULL && t->depth > 0)
		t->error = "unclosed `{`";
	if (t->error != NULL) {
		sink_drop(&t->out);
		return builtin_fail(ctx, "glob: syntax error at %zu: %s", t->at, t->error);
	}
	sink_c(&t->out, ")\\z");
	return sink_end(&t->out, ret);
}

static enum builtin_status
check_delimiters(struct builtin_ctx *ctx, struct value delimiters)
{
	size_t i;

	if (delimiters.len > SHORT_DELIMITERS_MAX && !builtin_charge_steps(ctx, delimiters.len))
		return BUILTIN_HALT;
	for (i = 0; i < delimiters.len; i++) {
		struct value v = delimiters.items[i];

		if (v.tag != VALUE_STRING)
			return builtin_element_fail(ctx, 2, "string", delimiters, v);
		if (utf8_count(value_str(v)) != 1)
			return builtin_element_fail(ctx, 2, "rune", delimiters, v);
	}
	return BUILTIN_OK;
}

/* Fast rejection: returns true if the text lacks the glob's literal prefix or
 * suffix. With thousands of rules this rejects most globs at about 1% of the
 * cost of a match. Globs with classes, braces or escapes are excluded, because
 * they may be invalid. */
static bool
literal_affix_mismatch(struct str glob, struct str text)
{
	size_t begin = glob.len, end = 0;

	if (glob.len > PLAIN_MAX)
		return false;
	for (size_t i = 0; i < glob.len; i++) {
		char c = glob.p[i];

		if (c == '[' || c == '{' || c == '\\')
			return false;
		if (c != '*' && c != '?')
			continue;
		begin = MIN(begin, i);
		end = i + 1;
	}
	return !str_starts_with(text, str_from(glob.p, begin)) ||
	    !str_ends_with(text, str_from(glob.p + end, glob.len - end));
}

/* -- bit-parallel matching of short globs -- */

/* Returns true if all input is short ASCII and the glob has only literals, `*`
 * and `?`. */
static bool
is_short(struct str glob, struct str text, struct value delimiters)
{
	if (glob.len > SHORT_MAX || text.len > PLAIN_MAX || delimiters.len > SHORT_DELIMITERS_MAX)
		return false;
	for (size_t i = 0; i < glob.len; i++)
		if ((glob.p[i] & 0x80) != 0 || glob.p[i] == '[' || glob.p[i] == '{' ||
		    glob.p[i] == '\\')
			return false;
	for (size_t i = 0; i < text.len; i++)
		if ((text.p[i] & 0x80) != 0)
			return false;
	for (uint32_t i = 0; i < delimiters.len; i++)
		if (delimiters.items[i].len != 1)
			return false;
	return true;
}

static bool
is_double_star(struct str glob, unsigned at)
{
	return at + 1 < glob.len && glob.p[at] == '*' && glob.p[at + 1] == '*';
}

/* Computes the epsilon closure of a state set: a star may match nothing. */
static uint64_t
epsilon_closure(struct str glob, uint64_t states)
{
	for (uint64_t rest = states; rest != 0;) {
		unsigned at = (unsigned)__builtin_ctzll(rest);

		rest &= rest - 1;
		if (at < glob.len && glob.p[at] == '*') {
			rest |= UINT64_C(1) << (at + 1 + is_double_star(glob, at));
			states |= rest;
		}
	}
	return states;
}

/* Simulates the glob's NFA with one bit per state. It takes at most half a millisecond, so it
 * can be charged afterward for the states that were active. */
static enum builtin_status
match_short(struct builtin_ctx *ctx, struct str glob, struct str text, struct value delimiters,
    struct value *ret)
{
	uint64_t states = epsilon_closure(glob, 1), steps = 0;

	for (size_t i = 0; i < text.len && states != 0; i++) {
		uint64_t next = 0;
		bool delimits = false;

		steps += (uint64_t)__builtin_popcountll(states) + delimiters.len;
		for (uint32_t k = 0; k < delimiters.len; k++)
			delimits |= delimiters.items[k].text[0] == text.p[i];
		for (; states != 0; states &= states - 1) {
			unsigned at = (unsigned)__builtin_ctzll(states);

			if (at == glob.len)
				continue;
			if (glob.p[at] == '*')
				next |= (uint64_t)(!delimits || is_double_star(glob, at)) << at;
			else if (glob.p[at] == '?' ? !delimits : glob.p[at] == text.p[i])
				next |= UINT64_C(2) << at;
		}
		states = epsilon_closure(glob, next);
	}
	if (!builtin_charge_steps(ctx, steps))
		return BUILTIN_HALT;
	return builtin_bool((states >> glob.len & 1) != 0, ret);
}

enum builtin_status
builtin_glob_match(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	const struct value dot = value_string_c(".");
	struct translation t = { .ctx = ctx, .glob = value_str(args[0]) };
	struct value pattern;
	struct regex *regex;
	enum builtin_status status;

	if (args[1].tag == VALUE_ARRAY) {
		status = check_delimiters(ctx, args[1]);
		if (status != BUILTIN_OK)
			return status;
		t.delimiters = args[1].len > 0 ? args[1] : value_array(&dot, 1);
	}
	if (args[2].tag != VALUE_STRING) /* OPA checks the delimiters first */
		return builtin_operand_fail(ctx, 3, "string", args[2]);
	if (literal_affix_mismatch(t.glob, value_str(args[2]))) {
		*ret = value_bool(false);
		return BUILTIN_OK;
	}
	if (is_short(t.glob, value_str(args[2]), t.delimiters))
		return match_short(ctx, t.glob, value_str(args[2]), t.delimiters, ret);
	status = translate(&t, &pattern);
	if (status == BUILTIN_OK)
		status = pattern_regex(ctx, value_str(pattern), &regex);
	else
		return status;
	if (status == BUILTIN_ERROR)
		return builtin_fail(ctx, "glob: the pattern is too large or nests too deeply");
	if (status != BUILTIN_OK)
		return status;
	return pattern_match(ctx, regex, value_str(args[2]), ret);
}

enum builtin_status
builtin_glob_quote_meta(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct sink sink;
	size_t i;

	sink_init(&sink, ctx);
	for (i = 0; i < args[0].len; i++) {
		char c = args[0].text[i];

		if (c != '\0' && strchr("*?\\[]{}", c) != NULL)
			sink_byte(&sink, '\\');
		sink_byte(&sink, c);
	}
	return sink_end(&sink, ret);
}

/* -- C interface -- */

struct rego_globs {
	struct builtin_ctx ctx; /* its cache holds the compiled patterns */
	uint64_t left;
};

static bool
spend_steps(struct builtin_ctx *ctx, uint64_t n)
{
	struct rego_globs *globs = (struct rego_globs *)ctx;

	if (n > globs->left)
		return false;
	globs->left -= n;
	return true;
}

struct rego_globs *
rego_globs_new(void)
{
	struct rego_globs *globs = mem_calloc(1, sizeof(*globs));

	globs->ctx.arena = arena_new();
	globs->ctx.spend = spend_steps;
	return globs;
}

void
rego_globs_free(struct rego_globs *globs)
{
	if (globs == NULL)
		return;
	builtin_cache_free(globs->ctx.cache);
	arena_free(globs->ctx.arena);
	mem_free(globs);
}

enum err
rego_globs_match(struct rego_globs *globs, struct str pattern, struct str text, bool *ret,
    struct diag *diag)
{
	const struct value args[] = { value_string(pattern), VALUE_NIL, value_string(text) };
	struct value found;
	enum builtin_status status;

	arena_reset(globs->ctx.arena);
	globs->left = REGO_GLOB_STEPS_MAX;
	globs->ctx.diag.text[0] = '\0';
	status = builtin_glob_match(&globs->ctx, args, &found);
	if (status == BUILTIN_OK) {
		*ret = found.tag == VALUE_TRUE;
		return OK;
	}
	if (status == BUILTIN_HALT)
		return err_set(diag, ERR_LIMIT, "glob: the match exceeds the step limit");
	return err_set(diag, ERR_SYNTAX, "%s", globs->ctx.diag.text);
}
