/* Command-line flag parsing and value conversion, driven by an option table. */
#include "cli/core/options.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/typo_suggest.h"
#include "value/duration.h"

static const struct option option_help = { .name = "help", .letter = 'h', .kind = OPTION_FLAG };

static const struct option *
find_name(const struct option *table, struct str name)
{
	for (; table != NULL && table->name != NULL; table++)
		if (str_eq_c(name, table->name))
			return table;
	return str_eq_c(name, option_help.name) ? &option_help : NULL;
}

const struct option *
options_find(const struct option *table, const char *name)
{
	return find_name(table, str_from_c(name));
}

bool
option_is_shown(const struct option *option)
{
	return option->kind != OPTION_UNSUPPORTED && option->help != NULL;
}

static const struct option *
find_letter(const struct option *table, char letter)
{
	for (; table != NULL && table->name != NULL; table++)
		if (table->letter == letter)
			return table;
	return letter == option_help.letter ? &option_help : NULL;
}

/* Returns the option that an argument such as --name or -n refers to, or NULL. */
static const struct option *
find_option(const struct option *table, const char *word)
{
	if (word[0] != '-' || word[1] == '\0')
		return NULL;
	if (word[1] != '-')
		return find_letter(table, word[1]);
	word += 2;
	return find_name(table, str_from(word, strcspn(word, "=")));
}

/* -- Values --------------------------------------------------------------- */

static enum err
reject_choice(const struct option *table, const struct option *option, const char *text,
    struct diag *diag)
{
	const struct option *flag = options_find(table, text);
	struct buf message = { 0 };
	struct nearest nearest;
	enum err e;

	nearest_init(&nearest, str_from_c(text));
	buf_printf(&message, "--%s must be one of ", option->name);
	for (const char *const *choice = option->choices; *choice != NULL; choice++) {
		buf_printf(&message, "%s, ", *choice);
		nearest_try(&nearest, str_from_c(*choice));
	}
	buf_printf(&message, "not %s", text);
	if (nearest_is_related(&nearest))
		buf_printf(&message, "; did you mean " STR_FMT "?", STR_ARG(nearest.best));
	else if (flag != NULL && flag->kind == OPTION_FLAG) /* as in -o json */
		buf_printf(&message, "; did you mean --%s?", flag->name);
	e = err_set(diag, ERR_INVAL, "%s", buf_cstr(&message));
	buf_fini(&message);
	return e;
}

static enum err
read_choice(const struct option *table, const struct option *option, const char *text,
    unsigned *ret, struct diag *diag)
{
	for (unsigned i = 0; option->choices[i] != NULL; i++) {
		if (strcmp(option->choices[i], text) == 0) {
			*ret = i;
			return OK;
		}
	}
	return reject_choice(table, option, text, diag);
}

static enum err
read_pick(const struct option *table, const struct option *option, const char *text, bool *ret,
    struct diag *diag)
{
	unsigned picked = 0;
	enum err e = read_choice(table, option, text, &picked, diag);

	for (unsigned i = 0; e == OK && option->choices[i] != NULL; i++)
		ret[i] = i == picked;
	return e;
}

static enum err
read_number(const struct option *option, const char *text, uint64_t *ret, struct diag *diag)
{
	char *end;
	unsigned long long number;

	errno = 0;
	number = strtoull(text, &end, 10);
	if (text[0] < '0' || text[0] > '9' || *end != '\0' || errno != 0 || number == UINT64_MAX)
		return err_set(diag, ERR_INVAL, "--%s must be a non-negative integer, not %s",
		    option->name, text);
	if (option->kind == OPTION_ORDINAL && number == 0)
		return err_set(diag, ERR_INVAL, "--%s must be at least 1", option->name);
	*ret = number;
	return OK;
}

/* Parses an RFC 3339 time or HH:MM, which means its next occurrence in UTC, and
 * stores the time remaining until then. */
static enum err
read_until(const struct option *option, const char *text, int64_t *ret, struct diag *diag)
{
	int64_t now = clock_wall_ns(), at, day = 24 * 3600 * NS_PER_S;
	unsigned hour, minute;
	char end;

	if (sscanf(text, "%2u:%2u%c", &hour, &minute, &end) == 2 && hour < 24 && minute < 60) {
		at = now - now % day + (hour * 60 + minute) * 60 * NS_PER_S;
		at += at <= now ? day : 0;
	} else if (!clock_parse_rfc3339(str_from_c(text), &at)) {
		return err_set(diag, ERR_INVAL,
		    "--%s must be a time such as 18:00 (UTC) or 2026-01-31T18:00:00Z, not %s",
		    option->name, text);
	}
	if (at <= now)
		return err_set(diag, ERR_INVAL, "--%s: %s is in the past", option->name, text);
	*ret = at - now;
	return OK;
}

static enum err
read_flag(const struct option *option, const char *text, bool *ret, struct diag *diag)
{
	static const char *const words[] = { "false", "true", "False", "True", "FALSE", "TRUE", "f",
		"t", "F", "T", "0", "1" };
	size_t i = 1;

	if (text != NULL)
		for (i = 0; i < ARRAY_LEN(words) && strcmp(words[i], text) != 0; i++)
			;
	if (i == ARRAY_LEN(words))
		return err_set(diag, ERR_INVAL, "--%s must be true or false, not %s", option->name,
		    text);
	*ret = i % 2 == 1;
	return OK;
}

/* Appends the comma-separated items of `text` to `list`. */
static void
read_comma_list(struct arena *arena, const char *text, struct option_list *list)
{
	while (*text != '\0') {
		size_t len = strcspn(text, ",");

		avec_push(arena, list, arena_strndup(arena, text, len));
		text += len + (text[len] == ',');
	}
}

static enum err
read_value(struct arena *arena, const struct option *table, const struct option *option,
    const char *text, void *values, struct diag *diag)
{
	void *field = (char *)values + option->at;
	struct option_list *list = field;

	switch (option->kind) {
	case OPTION_FLAG:
		return read_flag(option, text, field, diag);
	case OPTION_TEXT:
		*(const char **)field = text;
		return OK;
	case OPTION_LIST:
		avec_push(arena, list, text);
		list->given = true;
		return OK;
	case OPTION_COMMA_LIST:
		read_comma_list(arena, text, list);
		list->given = true;
		return OK;
	case OPTION_NUMBER:
	case OPTION_ORDINAL:
		return read_number(option, text, field, diag);
	case OPTION_DURATION:
		return duration_read_ns(value_string_c(text),
		    arena_printf(arena, "--%s", option->name), 0, INT64_MAX, field, diag);
	case OPTION_UNTIL:
		return read_until(option, text, field, diag);
	case OPTION_CHOICE:
		return read_choice(table, option, text, field, diag);
	case OPTION_PICK:
		return read_pick(table, option, text, field, diag);
	case OPTION_UNSUPPORTED:
		break;
	}
	return OK;
}

/* -- Arguments ------------------------------------------------------------ */

struct given_value {
	const struct option *option;
	const char *text;
};

/* Parser state. */
struct parser {
	struct arena *arena;
	const struct option *table;
	const char *const *words;
	size_t n, i;
	void *values;
	struct parsed_args line;
	VEC(struct given_value) given;
	struct diag *diag;
};

/* These options select what a command acts on, so no value may be dropped. */
static bool
selects_scope(const struct option *option)
{
	return option->kind == OPTION_TEXT &&
	    (strcmp(option->name, "region") == 0 || strcmp(option->name, "namespace") == 0);
}

/* Rejects a value that would silently replace an earlier one. Two options that store their values
 * in one field are alternatives. One option may be repeated to replace its value, as in OPA. */
static enum err
check_conflicts(struct parser *r, const struct option *option, const char *text)
{
	for (size_t i = 0; i < r->given.n; i++) {
		const struct given_value *g = &r->given.items[i];

		if (g->option->at != option->at)
			continue;
		if (g->option != option)
			return err_set(r->diag, ERR_INVAL, "--%s cannot be combined with --%s",
			    option->name, g->option->name);
		if (selects_scope(option) && strcmp(g->text, text) != 0)
			return err_set(r->diag, ERR_INVAL,
			    "--%s takes one value: run the command once for %s and once for %s",
			    option->name, g->text, text);
		return OK;
	}
	avec_push(r->arena, &r->given, ((struct given_value){ option, text }));
	return OK;
}

/* Applies one flag. `text` is the value attached to the same argument, or NULL. */
static enum err
apply_option(struct parser *r, const struct option *option, const char *text)
{
	if (option == &option_help) {
		r->line.help = true;
		return OK;
	}
	if (option->kind == OPTION_UNSUPPORTED)
		return err_set(r->diag, ERR_INVAL, "--%s: %s", option->name, option->help);
	if (text == NULL && option->kind != OPTION_FLAG) {
		/* An empty shell variable must not turn the next option into this one's value. */
		if (r->i >= r->n ||
		    (str_starts_with(str_from_c(r->words[r->i]), STR("--")) &&
			find_option(r->table, r->words[r->i]) != NULL))
			return err_set(r->diag, ERR_INVAL, "--%s requires a value", option->name);
		text = r->words[r->i++];
	}
	/* The OPA options that regent ignores are hidden, and share one field. */
	if (option->kind != OPTION_FLAG && option_is_shown(option) &&
	    check_conflicts(r, option, text) != OK)
		return ERR_INVAL;
	return read_value(r->arena, r->table, option, text, r->values, r->diag);
}

static enum err
reject_name(const struct parser *r, struct str name)
{
	struct nearest nearest;

	nearest_init(&nearest, name);
	nearest_try(&nearest, str_from_c(option_help.name));
	for (const struct option *o = r->table; o != NULL && o->name != NULL; o++)
		if (option_is_shown(o))
			nearest_try_described(&nearest, str_from_c(o->name), o->help);
	if (!nearest_is_related(&nearest))
		return err_set(r->diag, ERR_INVAL, "unknown option --" STR_FMT, STR_ARG(name));
	return err_set(r->diag, ERR_INVAL,
	    "unknown option --" STR_FMT "; did you mean --" STR_FMT "?", STR_ARG(name),
	    STR_ARG(nearest.best));
}

static enum err
read_long(struct parser *r, const char *word)
{
	const char *equals = strchr(word, '=');
	struct str name = str_from_c(word);
	const struct option *option;

	if (equals != NULL)
		name.len = (size_t)(equals - word);
	option = find_name(r->table, name);
	if (option == NULL)
		return reject_name(r, name);
	return apply_option(r, option, equals != NULL ? equals + 1 : NULL);
}

/* Parses combined short flags. The first one that takes a value consumes the
 * rest of the argument. */
static enum err
read_short(struct parser *r, const char *word)
{
	enum err e = OK;

	for (; *word != '\0' && e == OK; word++) {
		const struct option *option = find_letter(r->table, *word);

		if (option == NULL)
			return err_set(r->diag, ERR_INVAL, "unknown option -%c", *word);
		if (option->kind == OPTION_FLAG && word[1] != '=') {
			e = apply_option(r, option, NULL);
			continue;
		}
		if (word[1] == '=')
			word++;
		return apply_option(r, option, word[1] != '\0' ? word + 1 : NULL);
	}
	return e;
}

enum err
options_parse(struct arena *arena, const struct option *table, const char *const *words, size_t n,
    void *values, struct parsed_args *ret, struct diag *diag)
{
	struct parser r = { .arena = arena,
		.table = table,
		.words = words,
		.n = n,
		.values = values,
		.diag = diag };
	bool only_args = false;
	enum err e = OK;

	r.line.args = arena_array(arena, n + 1, sizeof(*r.line.args));
	while (r.i < n && e == OK) {
		const char *word = words[r.i++];

		if (only_args || word[0] != '-' || word[1] == '\0')
			r.line.args[r.line.n_args++] = word;
		else if (strcmp(word, "--") == 0)
			only_args = true;
		else if (word[1] == '-')
			e = read_long(&r, word + 2);
		else
			e = read_short(&r, word + 1);
	}
	if (e == OK)
		*ret = r.line;
	return e;
}

size_t
options_leading(const struct option *table, const char *const *words, size_t n)
{
	size_t i = 0;

	while (i < n) {
		const struct option *option = find_option(table, words[i]);
		bool value_follows;

		if (option == NULL || option == &option_help)
			break;
		value_follows = words[i][1] == '-' ? strchr(words[i], '=') == NULL :
						     words[i][2] == '\0';
		i += option->kind != OPTION_FLAG && value_follows ? 2 : 1;
	}
	return i < n ? i : n;
}
