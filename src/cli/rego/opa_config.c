/* Parses an OPA configuration file and Helm-style --set overrides, with
 * environment variable substitution. */
#include "cli/rego/opa_config.h"

#include <ctype.h>
#include <stdlib.h>

#include "opa/server/opa.h"
#include "rego/tool.h"

enum {
	CONFIG_MAX = 1 << 20, /* maximum file size in bytes */
	KEY_PARTS_MAX = 32,
	DIGITS_MAX = 18, /* longer numbers are treated as strings */
};

/* Expands ${NAME}. References to unset variables stay unchanged. */
static struct str
expand_env(struct arena *arena, const char *text)
{
	struct buf out = { 0 };
	const char *begin, *end;

	while ((begin = strstr(text, "${")) != NULL && (end = strchr(begin, '}')) != NULL) {
		const char *value = getenv(arena_strndup(arena, begin + 2,
		    (size_t)(end - begin - 2)));

		buf_add(&out, text, (size_t)((value != NULL ? begin : end + 1) - text));
		buf_add_c(&out, value != NULL ? value : "");
		text = end + 1;
	}
	buf_add_c(&out, text);
	return buf_move(arena, &out);
}

static enum err
read_text(struct arena *arena, const char *path, struct str *ret, struct diag *diag)
{
	struct buf text = { 0 };
	struct diag cause = { 0 };
	enum err e = file_read(path, CONFIG_MAX, &text, &cause);
	struct str kept = buf_move(arena, &text);

	if (e != OK)
		return err_set(diag, e, "%s: %s", path, cause.text);
	*ret = kept;
	return OK;
}

static enum err
read_trimmed(struct arena *arena, const char *path, struct str *ret, struct diag *diag)
{
	struct str text = { 0 };
	enum err e = read_text(arena, path, &text, diag);

	while (text.len > 0 && isspace((unsigned char)text.p[text.len - 1]))
		text.len--;
	while (text.len > 0 && isspace((unsigned char)text.p[0]))
		text = str_from(text.p + 1, text.len - 1);
	if (e == OK)
		*ret = text;
	return e;
}

/* -- KEY=VALUE,... -------------------------------------------------------- */

/* Reads up to the next character in `ends` and leaves `*at` there. A backslash
 * escapes the next character. */
static struct str
next_token(struct arena *arena, const char **at, const char *ends)
{
	struct buf word = { 0 };

	for (; **at != '\0' && strchr(ends, **at) == NULL; (*at)++) {
		if (**at == '\\' && (*at)[1] != '\0')
			(*at)++;
		buf_add_byte(&word, **at);
	}
	return buf_move(arena, &word);
}

/* Infers a value's type as OPA does: null is an empty object, and 007 is a string. */
static struct value
parse_scalar(struct str text)
{
	size_t digits = strspn(text.p, "0123456789");

	if (strcasecmp(text.p, "true") == 0 || strcasecmp(text.p, "false") == 0)
		return value_bool(text.len == strlen("true"));
	if (strcasecmp(text.p, "null") == 0)
		return value_object_from(NULL, 0);
	if (digits == text.len && digits > 0 && digits <= DIGITS_MAX &&
	    (text.p[0] != '0' || digits == 1))
		return value_int(strtoll(text.p, NULL, 10));
	return value_string(text);
}

/* Parses one KEY=VALUE at `*at` and merges it into `config`. */
static enum err
set_one(struct arena *arena, const char **at, bool from_file, struct value *config,
    struct diag *diag)
{
	const char *option = from_file ? "--set-file" : "--set";
	struct str parts[KEY_PARTS_MAX], text;
	struct value v;
	size_t n = 0;

	do {
		*at += n > 0;
		parts[n++] = next_token(arena, at, ".=,[");
	} while (**at == '.' && n < KEY_PARTS_MAX);
	/* Errors never include the value, which may be a secret. */
	if (**at == '[')
		return err_set(diag, ERR_INVAL,
		    "%s %s[: list indexes are not supported; use %s.NAME", option, parts[n - 1].p,
		    parts[n - 1].p);
	if (**at != '=' || parts[n - 1].len == 0)
		return err_set(diag, ERR_INVAL, "%s %s: expected KEY=VALUE", option, parts[0].p);
	(*at)++;
	text = next_token(arena, at, ",");
	*at += **at == ',';
	if (from_file && read_trimmed(arena, text.p, &text, diag) != OK)
		return ERR_INVAL;
	text = utf8_to_valid(arena, text);
	v = from_file ? value_string(text) : parse_scalar(text);
	while (n > 0)
		v = value_object_with(arena, VALUE_UNDEF,
		    value_string(utf8_to_valid(arena, parts[--n])), v);
	*config = value_merge(arena, v, *config);
	return OK;
}

static enum err
set_all(struct arena *arena, const struct option_list *list, bool from_file, struct value *config,
    struct diag *diag)
{
	enum err e = OK;

	for (size_t i = 0; i < list->n; i++) {
		const char *at = from_file ? list->items[i] : expand_env(arena, list->items[i]).p;

		while (e == OK && *at != '\0')
			e = set_one(arena, &at, from_file, config, diag);
	}
	return e;
}

/* -- Configuration file --------------------------------------------------- */

static enum err
name_services(struct arena *arena, struct value *config, struct diag *diag)
{
	struct value list = opa_member(*config, "services");
	struct value named = value_object_from(NULL, 0);

	if (list.tag != VALUE_ARRAY)
		return OK;
	for (uint32_t i = 0; i < list.len; i++) {
		struct value name = opa_member(list.items[i], "name");

		if (name.tag != VALUE_STRING)
			return err_set(diag, ERR_INVAL, "services/%u/name: missing", i);
		named = value_object_with(arena, named, name, list.items[i]);
	}
	*config = value_object_with(arena, *config, value_string_c("services"), named);
	return OK;
}

static enum err
read_file(struct arena *arena, const char *path, struct value *config, struct diag *diag)
{
	struct str text = { 0 };
	enum err e = read_text(arena, path, &text, diag);
	VEC(struct value_pair) sections = { 0 };
	struct value v = VALUE_NIL;

	if (e == OK && text.len > 0)
		e = load_value(arena, "config.yaml", expand_env(arena, text.p), &v, diag);
	if (e != OK || v.tag == VALUE_NULL)
		return e;
	if (v.tag != VALUE_OBJECT)
		return err_set(diag, ERR_INVAL, "%s: expected an object, got %s", path,
		    value_type_name(v));
	v = value_to_json_value(arena, v);
	for (uint32_t i = 0; i < v.len; i++)
		if (v.pairs[i].val.tag != VALUE_NULL) /* skip empty sections */
			avec_push(arena, &sections, v.pairs[i]);
	*config = value_object_sorted(sections.items, sections.n);
	return name_services(arena, config, diag);
}

enum err
opa_config_read(struct arena *arena, const struct opa_config_options *options, struct value *ret,
    struct diag *diag)
{
	struct value config = value_object_from(NULL, 0);
	enum err e = OK;

	if (options->file != NULL)
		e = read_file(arena, options->file, &config, diag);
	if (e == OK)
		e = set_all(arena, &options->set, false, &config, diag);
	if (e == OK)
		e = set_all(arena, &options->set_files, true, &config, diag);
	if (e == OK)
		*ret = config;
	return e;
}

const char *
opa_config_query(struct arena *arena, struct str path)
{
	struct buf query = { 0 };

	buf_add_c(&query, "data");
	while (path.len > 0) {
		ptrdiff_t slash = str_find(path, STR("/"), 0);
		size_t len = slash < 0 ? path.len : (size_t)slash;

		if (len > 0) {
			buf_add_byte(&query, '[');
			value_to_rego(value_string(str_from(path.p, len)), &query);
			buf_add_byte(&query, ']');
		}
		len += slash >= 0;
		path = str_from(path.p + len, path.len - len);
	}
	return buf_move(arena, &query).p;
}
