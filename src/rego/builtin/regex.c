/* The regex.* builtins (match, find, split, replace, template_match), on top of
 * rego/regex. */
#include <stdlib.h>
#include <unictype.h>

#include "rego/builtin/eval_cache.h"
#include "rego/builtin/regex_cache.h"
#include "rego/builtin/helpers.h"
#include "rego/regex/regex.h"

/* -- compiled patterns ----------------------------------------------------- */

static bool
budget_spend(void *owner, uint64_t n)
{
	return builtin_charge_steps(owner, n);
}

static bool
budget_room(void *owner, size_t bytes)
{
	const struct builtin_ctx *ctx = owner;

	return arena_room(ctx->arena, bytes);
}

struct regex_budget
pattern_budget(struct builtin_ctx *ctx)
{
	return (struct regex_budget){ ctx, budget_spend, budget_room };
}

/* Returns the status for a search or compilation that exhausted its budget. */
static enum builtin_status
out_of_budget(struct builtin_ctx *ctx)
{
	return ctx->diag.text[0] != '\0' ? BUILTIN_HALT : builtin_memory_exceeded(ctx);
}

static void
free_regex(void *regex)
{
	regex_free(regex);
}

enum builtin_status
pattern_regex(struct builtin_ctx *ctx, struct str text, struct regex **ret)
{
	struct regex_budget budget = pattern_budget(ctx);
	struct regex *shared = ctx->patterns == NULL ? NULL : map_get(ctx->patterns, text);
	struct buf key = { 0 };
	struct regex *regex;
	enum err e = OK;

	if (shared != NULL) {
		*ret = shared;
		return BUILTIN_OK;
	}
	buf_add_byte(&key, 'r');
	buf_add_str(&key, text);
	regex = cache_find_pattern(ctx, buf_str(&key));
	if (regex == NULL) {
		e = regex_compile(text, &budget, &regex, &ctx->diag);
		if (e == OK)
			cache_add_pattern(ctx, buf_str(&key),
			    (struct cached_object){ regex, free_regex }, regex_bytes(regex));
	}
	buf_fini(&key);
	if (e == OK)
		*ret = regex;
	return e == OK ? BUILTIN_OK : e == ERR_LIMIT ? out_of_budget(ctx) : BUILTIN_ERROR;
}

enum builtin_status
pattern_match(struct builtin_ctx *ctx, struct regex *regex, struct str text, struct value *ret)
{
	struct regex_budget budget = pattern_budget(ctx);
	bool found;

	if (regex_search(regex, text, 0, &budget, NULL, 0, &found) != OK)
		return out_of_budget(ctx);
	return builtin_bool(found, ret);
}

/* -- match iteration -- */

/* An iterator over the matches of a pattern in a text. */
struct finder {
	struct builtin_ctx *ctx;
	struct regex_budget budget;
	struct regex_iterator walk;
	uint32_t *offsets;
	size_t n; /* number of offsets */
	size_t left; /* matches still to return */
};

/* Initializes the iterator. `groups` enables capture groups. A negative `max`
 * means all matches. */
static enum builtin_status
finder_init(struct finder *f, struct builtin_ctx *ctx, struct value pattern, struct value text,
    bool groups, int64_t max)
{
	struct regex *regex;
	enum builtin_status status;

	status = pattern_regex(ctx, value_str(pattern), &regex);
	if (status != BUILTIN_OK)
		return status;
	*f = (struct finder){ .ctx = ctx, .budget = pattern_budget(ctx) };
	f->walk = (struct regex_iterator){
		.regex = regex, .text = value_str(text), .budget = &f->budget
	};
	f->n = groups ? 2 * regex_n_groups(regex) : 2;
	f->left = max < 0 ? SIZE_MAX : (size_t)max;
	if (!arena_room(ctx->arena, f->n * sizeof(*f->offsets)))
		return builtin_memory_exceeded(ctx);
	f->offsets = arena_array(ctx->arena, f->n, sizeof(*f->offsets));
	return BUILTIN_OK;
}

static enum builtin_status
finder_next(struct finder *f, bool *ret_found)
{
	*ret_found = false;
	if (f->left == 0)
		return BUILTIN_OK;
	f->left--;
	f->walk.budget = &f->budget;
	if (regex_next(&f->walk, f->offsets, f->n, ret_found) != OK)
		return out_of_budget(f->ctx);
	return BUILTIN_OK;
}

/* Returns the text of capture group `i`, or "" if it did not match. */
static struct str
finder_group(const struct finder *f, size_t i)
{
	uint32_t from = f->offsets[2 * i], to = f->offsets[2 * i + 1];

	if (from == REGEX_NONE || to == REGEX_NONE)
		return STR("");
	return str_from(f->walk.text.p + from, to - from);
}

/* A growable array in the evaluation's arena. */
struct list {
	struct builtin_ctx *ctx;
	VEC(struct value) values;
};

static enum builtin_status
list_add(struct list *list, struct value v)
{
	if (list->values.n == list->values.cap &&
	    !arena_room(list->ctx->arena, (list->values.cap * 2 + 8) * sizeof(v)))
		return builtin_memory_exceeded(list->ctx);
	avec_push(list->ctx->arena, &list->values, v);
	return BUILTIN_OK;
}

static struct value
list_end(const struct list *list)
{
	return value_array(list->values.items, list->values.n);
}

/* -- builtins -- */

enum builtin_status
builtin_regex_is_valid(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct regex *regex;
	enum builtin_status status;

	if (args[0].tag != VALUE_STRING)
		return builtin_bool(false, ret);
	status = pattern_regex(ctx, value_str(args[0]), &regex);
	if (status == BUILTIN_HALT)
		return status;
	return builtin_bool(status == BUILTIN_OK, ret);
}

enum builtin_status
builtin_regex_match(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct regex *regex;
	enum builtin_status status;

	status = pattern_regex(ctx, value_str(args[0]), &regex);
	if (status != BUILTIN_OK)
		return status;
	return pattern_match(ctx, regex, value_str(args[1]), ret);
}

enum builtin_status
builtin_re_match(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	return builtin_regex_match(ctx, args, ret);
}

enum builtin_status
builtin_regex_find_n(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct list list = { .ctx = ctx };
	struct finder f;
	enum builtin_status status;
	int64_t max;
	bool found;

	if (!builtin_int(ctx, 3, args[2], &max))
		return BUILTIN_TYPE_ERROR;
	status = finder_init(&f, ctx, args[0], args[1], false, max);
	if (status != BUILTIN_OK)
		return status;
	while ((status = finder_next(&f, &found)) == BUILTIN_OK && found) {
		status = list_add(&list, value_string(finder_group(&f, 0)));
		if (status != BUILTIN_OK)
			return status;
	}
	*ret = list_end(&list);
	return status;
}

/* Returns the capture groups of the current match as an array. */
static enum builtin_status
match_groups(struct builtin_ctx *ctx, const struct finder *f, struct value *ret)
{
	size_t n = f->n / 2, i;
	struct value *items = builtin_items(ctx, n);

	if (items == NULL)
		return BUILTIN_HALT;
	for (i = 0; i < n; i++)
		items[i] = value_string(finder_group(f, i));
	*ret = value_array(items, n);
	return BUILTIN_OK;
}

enum builtin_status
builtin_regex_find_all(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct list list = { .ctx = ctx };
	struct value groups;
	struct finder f;
	enum builtin_status status;
	int64_t max;
	bool found;

	if (!builtin_int(ctx, 3, args[2], &max))
		return BUILTIN_TYPE_ERROR;
	status = finder_init(&f, ctx, args[0], args[1], true, max);
	if (status != BUILTIN_OK)
		return status;
	while ((status = finder_next(&f, &found)) == BUILTIN_OK && found) {
		status = match_groups(ctx, &f, &groups);
		if (status == BUILTIN_OK)
			status = list_add(&list, groups);
		if (status != BUILTIN_OK)
			return status;
	}
	*ret = list_end(&list);
	return status;
}

/* As in Go's Split, a match that ends at offset 0 produces no part. */
enum builtin_status
builtin_regex_split(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct list list = { .ctx = ctx };
	struct value text = args[1], part;
	size_t begin = 0, end = 0;
	struct finder f;
	enum builtin_status status;
	bool found;

	status = finder_init(&f, ctx, args[0], text, false, -1);
	if (status != BUILTIN_OK)
		return status;
	if (args[0].len > 0 && text.len == 0) {
		status = list_add(&list, text);
		*ret = list_end(&list);
		return status;
	}
	while ((status = finder_next(&f, &found)) == BUILTIN_OK && found) {
		end = f.offsets[0];
		(void)builtin_slice(text, begin, end - begin, &part);
		if (f.offsets[1] != 0)
			status = list_add(&list, part);
		if (status != BUILTIN_OK)
			return status;
		begin = f.offsets[1];
	}
	if (status == BUILTIN_OK && end != text.len) {
		(void)builtin_slice(text, begin, text.len - begin, &part);
		status = list_add(&list, part);
	}
	*ret = list_end(&list);
	return status;
}

/* -- replacement ----------------------------------------------------------- */

/* Parses a group reference after '$': 1, name, {1} or {name}. Returns false if
 * there is none. */
static bool
read_reference(struct str *s, struct str *ret_name)
{
	bool brace = s->len > 0 && s->p[0] == '{';
	size_t from = brace ? 1 : 0, i = from;
	uint32_t rune;
	unsigned width;

	for (; i < s->len; i += width) {
		width = utf8_decode(s->p + i, s->len - i, &rune);
		if (!uc_is_general_category(rune, UC_LETTER) &&
		    !uc_is_general_category(rune, UC_DECIMAL_DIGIT_NUMBER) && rune != '_')
			break;
	}
	if (i == from || (brace && (i >= s->len || s->p[i] != '}')))
		return false;
	*ret_name = str_from(s->p + from, i - from);
	i += brace;
	*s = str_from(s->p + i, s->len - i);
	return true;
}

enum { GROUP_NUMBER_MAX = 100000000 };

/* Returns a reference's group number, or -1 if it is a name. */
static int64_t
reference_number(struct str name)
{
	int64_t n = 0;
	size_t i;

	if (name.len > 1 && name.p[0] == '0')
		return -1;
	for (i = 0; i < name.len; i++) {
		if (name.p[i] < '0' || name.p[i] > '9' || n >= GROUP_NUMBER_MAX)
			return -1;
		n = n * 10 + (name.p[i] - '0');
	}
	return n;
}

/* Returns the text of the referenced group in the current match. */
static struct str
dereference(const struct finder *f, struct str name)
{
	int64_t number = reference_number(name);
	size_t i, n = f->n / 2;

	if (number >= 0)
		return (size_t)number < n ? finder_group(f, (size_t)number) : STR("");
	for (i = 0; i < n; i++)
		if (str_eq(regex_group_name(f->walk.regex, i), name) &&
		    f->offsets[2 * i] != REGEX_NONE)
			return finder_group(f, i);
	return STR("");
}

static void
expand(const struct finder *f, struct str template, struct sink *sink)
{
	struct str name;
	const char *dollar;
	size_t len;

	while (template.len > 0 && (dollar = memchr(template.p, '$', template.len)) != NULL) {
		len = (size_t)(dollar - template.p);
		sink_add(sink, template.p, len);
		template = str_from(dollar + 1, template.len - len - 1);
		if (template.len > 0 && template.p[0] == '$') {
			sink_byte(sink, '$');
			template = str_from(template.p + 1, template.len - 1);
		} else if (read_reference(&template, &name)) {
			sink_str(sink, dereference(f, name));
		} else {
			sink_byte(sink, '$');
		}
	}
	sink_str(sink, template);
}

/* Returns the steps of one expansion. A reference by name is compared with each group's. */
static uint64_t
expansion_steps(struct str template, size_t n_groups)
{
	enum { REFERENCE_STEPS = 8, TEXT_BYTES_PER_STEP = 16 };
	uint64_t references = 0;

	for (size_t i = 0; i < template.len; i++)
		references += template.p[i] == '$';
	if (references == 0)
		return template.len / TEXT_BYTES_PER_STEP + 1;
	return template.len + references * (REFERENCE_STEPS + n_groups);
}

enum builtin_status
builtin_regex_replace(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct str text = value_str(args[0]), template = value_str(args[2]);
	struct finder f;
	struct sink sink;
	size_t done = 0;
	uint64_t steps;
	enum builtin_status status;
	bool found;

	status = finder_init(&f, ctx, args[1], args[0],
	    template.len > 0 && memchr(template.p, '$', template.len) != NULL, -1);
	if (status != BUILTIN_OK)
		return status;
	steps = expansion_steps(template, f.n / 2);
	sink_init(&sink, ctx);
	while (!sink.full && (status = finder_next(&f, &found)) == BUILTIN_OK && found) {
		if (!builtin_charge_steps(ctx, steps)) {
			status = BUILTIN_HALT;
			break;
		}
		sink_add(&sink, text.p + done, f.offsets[0] - done);
		expand(&f, template, &sink);
		done = f.offsets[1];
	}
	if (status != BUILTIN_OK) {
		sink_drop(&sink);
		return status;
	}
	sink_add(&sink, text.p + done, text.len - done);
	return sink_end(&sink, ret);
}

/* -- templates ------------------------------------------------------------- */

static void
quote_meta(struct sink *sink, struct str s)
{
	size_t i;

	for (i = 0; i < s.len; i++) {
		if (s.p[i] != '\0' && strchr("\\.+*?()|[]{}^$", s.p[i]) != NULL)
			sink_byte(sink, '\\');
		sink_byte(sink, s.p[i]);
	}
}

static enum builtin_status
unbalanced(struct builtin_ctx *ctx, struct str template)
{
	struct sink quoted;

	sink_init(&quoted, ctx);
	sink_quote(&quoted, template);
	(void)builtin_fail(ctx, "unbalanced braces in " STR_FMT, STR_ARG(buf_str(&quoted.buf)));
	sink_drop(&quoted);
	return BUILTIN_ERROR;
}

/* Appends a delimited part, which must be a valid pattern by itself. */
static enum builtin_status
add_part(struct builtin_ctx *ctx, struct str part, struct sink *sink)
{
	struct buf whole = { 0 };
	struct regex *regex;
	enum builtin_status status;

	sink_byte(sink, '(');
	sink_str(sink, part);
	sink_byte(sink, ')');
	buf_printf(&whole, "^" STR_FMT "$", STR_ARG(part));
	status = pattern_regex(ctx, buf_str(&whole), &regex);
	buf_fini(&whole);
	return status;
}

/* Converts a template to a pattern, quoting the text outside the delimiters. */
static enum builtin_status
template_pattern(struct builtin_ctx *ctx, struct str s, char open, char close, struct sink *sink)
{
	size_t i, begin = 0, end = 0, depth = 0;
	enum builtin_status status;

	sink_byte(sink, '^');
	for (i = 0; i < s.len; i++) {
		if (s.p[i] == open && depth++ == 0) {
			begin = i;
		} else if (s.p[i] == open) {
			continue;
		} else if (s.p[i] == close) {
			if (depth == 0)
				return unbalanced(ctx, s);
			if (--depth > 0)
				continue;
			quote_meta(sink, str_from(s.p + end, begin - end));
			status = add_part(ctx, str_from(s.p + begin + 1, i - begin - 1), sink);
			if (status != BUILTIN_OK)
				return status;
			end = i + 1;
		}
	}
	if (depth > 0)
		return unbalanced(ctx, s);
	quote_meta(sink, str_from(s.p + end, s.len - end));
	sink_byte(sink, '$');
	return BUILTIN_OK;
}

enum builtin_status
builtin_regex_template_match(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct value pattern;
	struct sink sink;
	struct regex *regex;
	enum builtin_status status;

	if (args[2].len != 1)
		return builtin_fail(ctx,
		    "start delimiter has to be exactly one character long but is %u long",
		    args[2].len);
	if (args[3].len != 1) /* OPA reports the start delimiter's length */
		return builtin_fail(ctx,
		    "end delimiter has to be exactly one character long but is %u long",
		    args[2].len);
	sink_init(&sink, ctx);
	status = template_pattern(ctx, value_str(args[0]), args[2].text[0], args[3].text[0], &sink);
	if (status != BUILTIN_OK) {
		sink_drop(&sink);
		return status;
	}
	status = sink_end(&sink, &pattern);
	if (status == BUILTIN_OK)
		status = pattern_regex(ctx, value_str(pattern), &regex);
	if (status != BUILTIN_OK)
		return status;
	return pattern_match(ctx, regex, value_str(args[1]), ret);
}
