/* Recursive descent parser for Go's text/template syntax. */
#include <stdarg.h>

#include "rego/template/internal.h"

struct parser {
	struct builtin_ctx *ctx;
	struct template *template;
	struct str text;
	size_t at;
	size_t end; /* end offset of the current action */
	bool trim; /* the last action ended with " -}}" */
	unsigned depth, loops;
	enum builtin_status status;
};

/* The token that ended a list of actions. */
enum ending { ENDING_NONE, ENDING_EOF, ENDING_END, ENDING_ELSE };

static PRINTF_LIKE(2, 3) bool fail(struct parser *p, const char *fmt, ...)
{
	char text[DIAG_TEXT_MAX / 2];
	size_t i, line = 1;
	va_list ap;

	va_start(ap, fmt);
	(void)vsnprintf(text, sizeof(text), fmt, ap);
	va_end(ap);
	for (i = 0; i < p->at && i < p->text.len; i++)
		line += p->text.p[i] == '\n';
	p->status = builtin_fail(p->ctx, "template: template:%zu: %s", line, text);
	return false;
}

static bool
enter(struct parser *p)
{
	if (++p->depth > TEMPLATE_DEPTH_MAX)
		return fail(p, "nests more than %d levels deep", TEMPLATE_DEPTH_MAX);
	return true;
}

static bool
is_space(char c)
{
	return c == ' ' || c == '\t' || c == '\r' || c == '\n';
}

static bool
is_name_byte(char c)
{
	return c == '_' || (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') ||
	    (c >= 'A' && c <= 'Z') || (unsigned char)c >= 0x80;
}

/* -- tokens ---------------------------------------------------------------- */

static char
peek(const struct parser *p)
{
	return p->at < p->end ? p->text.p[p->at] : '\0';
}

static bool
skip_spaces(struct parser *p)
{
	size_t from = p->at;

	while (p->at < p->end && is_space(p->text.p[p->at]))
		p->at++;
	return p->at > from;
}

static bool
consume(struct parser *p, const char *token)
{
	struct str rest = str_from(p->text.p + p->at, p->end - p->at);

	if (!str_starts_with(rest, str_from_c(token)))
		return false;
	p->at += strlen(token);
	return true;
}

static struct str
scan_name(struct parser *p)
{
	size_t from = p->at;

	while (p->at < p->end && is_name_byte(p->text.p[p->at]))
		p->at++;
	return str_from(p->text.p + from, p->at - from);
}

/* Consumes a keyword unless it is the prefix of a longer name. */
static bool
consume_keyword(struct parser *p, const char *word)
{
	size_t n = strlen(word), at = p->at;

	if (!consume(p, word))
		return false;
	if (at + n < p->end && is_name_byte(p->text.p[at + n])) {
		p->at = at;
		return false;
	}
	return true;
}

/* -- operands -------------------------------------------------------------- */

static bool
read_escape(struct parser *p, struct buf *out)
{
	static const char letters[] = "abfnrtv\\\"'";
	static const char bytes[] = "\a\b\f\n\r\t\v\\\"'";
	const char *found;
	char c = peek(p);
	unsigned digits = c == 'x' ? 2 : c == 'u' ? 4 : c == 'U' ? 8 : 0, i;
	uint32_t rune = 0;
	char text[UTF8_MAX];

	p->at++;
	found = c == '\0' ? NULL : strchr(letters, c);
	if (found != NULL) {
		buf_add_byte(out, bytes[found - letters]);
		return true;
	}
	for (i = 0; i < digits; i++, p->at++) {
		char h = peek(p);

		rune = rune * 16 +
		    (uint32_t)(h >= '0' && h <= '9'	       ? h - '0' :
			    (h | 32) >= 'a' && (h | 32) <= 'f' ? (h | 32) - 'a' + 10 :
								 1 << 24);
	}
	if (digits == 0 || rune > 0x10ffff)
		return fail(p, "bad escape in string");
	buf_add(out, text, utf8_encode(rune, text));
	return true;
}

static bool
read_string(struct parser *p, struct value *ret)
{
	char quote = peek(p);
	struct buf out = { 0 };
	bool ok = true;

	p->at++;
	while (ok && p->at < p->end && peek(p) != quote) {
		if (quote == '"' && peek(p) == '\\') {
			p->at++;
			ok = read_escape(p, &out);
		} else if (quote == '"' && peek(p) == '\n') {
			ok = fail(p, "unterminated quoted string");
		} else {
			buf_add_byte(&out, p->text.p[p->at++]);
		}
	}
	if (ok && p->at >= p->end)
		ok = fail(p, "unterminated quoted string");
	p->at++;
	*ret = value_string(buf_move(p->ctx->arena, &out));
	return ok;
}

/* Parses an integer with a base prefix: 0x1f, 0b11, 0o17 or 017. Returns false
 * for anything else. */
static bool
read_prefixed_int(struct str s, struct value *ret)
{
	bool negative = s.len > 0 && s.p[0] == '-';
	size_t i = negative ? 1 : 0;
	unsigned base = 8, digit;
	int64_t n = 0;
	char c;

	if (s.len < i + 2 || s.p[i] != '0')
		return false;
	c = s.p[i + 1] | 0x20;
	base = c == 'x' ? 16 : c == 'b' ? 2 : 8;
	for (i += c == 'x' || c == 'b' || c == 'o' ? 2 : 1; i < s.len; i++) {
		c = s.p[i];
		if (c == '_')
			continue;
		digit = c >= '0' && c <= '9'		   ? (unsigned)(c - '0') :
		    (c | 0x20) >= 'a' && (c | 0x20) <= 'f' ? (unsigned)((c | 0x20) - 'a' + 10) :
							     16;
		if (digit >= base || n > (INT64_MAX - digit) / base)
			return false;
		n = n * base + digit;
	}
	*ret = value_int(negative ? -n : n);
	return true;
}

/* Parses a character constant such as 'a' into its code point. */
static bool
read_char(struct parser *p, struct value *ret)
{
	struct buf out = { 0 };
	uint32_t rune = 0;
	bool ok = true;

	p->at++;
	if (peek(p) == '\\') {
		p->at++;
		ok = read_escape(p, &out);
	} else {
		while (p->at < p->end && peek(p) != '\'' && out.len < UTF8_MAX)
			buf_add_byte(&out, p->text.p[p->at++]);
	}
	if (ok &&
	    (peek(p) != '\'' || out.len == 0 || utf8_decode(out.data, out.len, &rune) != out.len))
		ok = fail(p, "malformed character constant");
	p->at++;
	buf_fini(&out);
	*ret = value_int(rune);
	return ok;
}

static bool
read_number(struct parser *p, struct value *ret)
{
	size_t from = p->at;
	struct str text;

	while (p->at < p->end && (is_name_byte(peek(p)) || strchr("+-.", peek(p)) != NULL))
		p->at++;
	text = str_from(p->text.p + from, p->at - from);
	if (text.len > 0 && text.p[0] == '+')
		text = str_from(text.p + 1, text.len - 1);
	if (!read_prefixed_int(text, ret) &&
	    value_number_parse(p->ctx->arena, text, ret, NULL) != OK)
		return fail(p, "bad number syntax: \"" STR_FMT "\"", STR_ARG(text));
	return true;
}

static bool
is_function(struct str name)
{
	static const char *const names[] = { "and", "eq", "ge", "gt", "html", "index", "js", "le",
		"len", "lt", "ne", "not", "or", "print", "printf", "println", "slice", "urlquery" };
	size_t i;

	for (i = 0; i < ARRAY_LEN(names); i++)
		if (str_eq_c(name, names[i]))
			return true;
	return false;
}

static bool
read_word(struct parser *p, struct operand *o)
{
	o->kind = OPERAND_LITERAL;
	o->name = scan_name(p);
	if (str_eq_c(o->name, "true") || str_eq_c(o->name, "false")) {
		o->literal = value_bool(o->name.p[0] == 't');
		return true;
	}
	o->kind = str_eq_c(o->name, "nil") ? OPERAND_NIL : OPERAND_FUNCTION;
	if (o->kind == OPERAND_FUNCTION && !is_function(o->name))
		return fail(p, "function \"" STR_FMT "\" not defined", STR_ARG(o->name));
	return true;
}

static bool read_pipe(struct parser *p, bool inner, const struct pipe **ret);

/* Parses a field chain such as `.a.b`. */
static bool
read_fields(struct parser *p, struct operand *o)
{
	struct str name;

	while (peek(p) == '.') {
		p->at++;
		name = scan_name(p);
		if (name.len == 0)
			return fail(p, "unexpected <.> in operand");
		avec_push(p->ctx->arena, &o->fields, name);
	}
	return true;
}

static bool
read_operand(struct parser *p, struct operand *ret)
{
	struct operand o = { .kind = OPERAND_LITERAL };
	char c = peek(p);
	bool ok = true;

	if (c == '.' && p->at + 1 < p->end && p->text.p[p->at + 1] >= '0' &&
	    p->text.p[p->at + 1] <= '9') {
		ok = read_number(p, &o.literal);
	} else if (c == '.') {
		o.kind = OPERAND_DOT;
		if (p->at + 1 < p->end && is_name_byte(p->text.p[p->at + 1]))
			ok = read_fields(p, &o);
		else
			p->at++;
	} else if (c == '$') {
		p->at++;
		o.kind = OPERAND_VARIABLE;
		o.name = scan_name(p);
		ok = read_fields(p, &o);
	} else if (c == '(') {
		p->at++;
		o.kind = OPERAND_PIPE;
		ok = enter(p) && read_pipe(p, true, &o.pipe) && read_fields(p, &o);
		p->depth--;
	} else if (c == '"' || c == '`') {
		ok = read_string(p, &o.literal);
	} else if (c == '\'') {
		ok = read_char(p, &o.literal);
	} else if ((c >= '0' && c <= '9') || c == '-' || c == '+') {
		ok = read_number(p, &o.literal);
	} else if (is_name_byte(c)) {
		ok = read_word(p, &o);
	} else {
		ok = fail(p, "unexpected \"%c\" in operand", c);
	}
	*ret = o;
	return ok;
}

/* Parses a command up to '|', ')' or the end of the action. */
static bool
read_command(struct parser *p, struct command *command)
{
	struct operand operand;

	for (skip_spaces(p); p->at < p->end && peek(p) != '|' && peek(p) != ')'; skip_spaces(p)) {
		if (!read_operand(p, &operand))
			return false;
		avec_push(p->ctx->arena, &command->operands, operand);
	}
	if (command->operands.n == 0)
		return fail(p, "missing value for command");
	if (command->operands.n > 1 && command->operands.items[0].kind != OPERAND_FUNCTION)
		return fail(p, "can't give argument to non-function");
	return true;
}

/* Parses an optional `$x :=`, `$i, $x :=` or `$x =` before a pipeline. */
static bool
read_variables(struct parser *p, struct pipe *pipe)
{
	size_t from = p->at;

	while (pipe->n_variables < 2 && consume(p, "$")) {
		pipe->variables[pipe->n_variables++] = scan_name(p);
		skip_spaces(p);
		if (consume(p, ":="))
			return true;
		if (pipe->n_variables == 1 && consume(p, "=")) {
			pipe->assigns = true;
			return true;
		}
		if (!consume(p, ","))
			break;
		skip_spaces(p);
	}
	pipe->n_variables = 0;
	p->at = from;
	return true;
}

static bool
read_pipe(struct parser *p, bool inner, const struct pipe **ret)
{
	struct pipe *pipe = arena_zalloc(p->ctx->arena, sizeof(*pipe));
	struct command command;

	skip_spaces(p);
	if (!read_variables(p, pipe))
		return false;
	do {
		command = (struct command){ 0 };
		if (!read_command(p, &command))
			return false;
		avec_push(p->ctx->arena, &pipe->commands, command);
	} while (consume(p, "|"));
	if (inner && !consume(p, ")"))
		return fail(p, "unclosed left paren");
	if (!inner && p->at < p->end)
		return fail(p, "unexpected right paren");
	*ret = pipe;
	return true;
}

/* -- actions --------------------------------------------------------------- */

/* Finds the first "}}" outside quotes. */
static bool
find_end(struct parser *p)
{
	char quote = '\0';
	size_t i;

	for (i = p->at; i + 1 < p->text.len; i++) {
		char c = p->text.p[i];

		if (quote != '\0') {
			if (c == '\\' && quote == '"')
				i++;
			else if (c == quote)
				quote = '\0';
		} else if (c == '"' || c == '`' || c == '\'') {
			quote = c;
		} else if (c == '}' && p->text.p[i + 1] == '}') {
			p->end = i;
			return true;
		}
	}
	return fail(p, "unclosed action");
}

/* Advances past the action's "}}". */
static void
leave_action(struct parser *p)
{
	p->at = p->end + 2;
	if (p->trim) {
		p->trim = false;
		while (p->at < p->text.len && is_space(p->text.p[p->at]))
			p->at++;
	}
}

/* Skips a comment, which must fill its action. */
static bool
skip_comment(struct parser *p)
{
	ptrdiff_t close = str_find(p->text, STR("*/"), p->at);

	if (close < 0)
		return fail(p, "unclosed comment");
	p->at = (size_t)close + 2;
	p->end = p->text.len;
	if (consume(p, " -}}"))
		p->trim = true;
	else if (!consume(p, "}}"))
		return fail(p, "comment ends before closing delimiter");
	p->end = p->at - 2;
	leave_action(p);
	return true;
}

/* Finds the end of the action after "{{" and its trim marker. */
static bool
enter_action(struct parser *p)
{
	if (!find_end(p))
		return false;
	if (p->end > p->at + 1 && p->text.p[p->end - 1] == '-' && is_space(p->text.p[p->end - 2])) {
		p->trim = true;
		p->end--;
	}
	while (p->end > p->at && is_space(p->text.p[p->end - 1]))
		p->end--;
	skip_spaces(p);
	return true;
}

/* Advances past the closing "}}", including the spaces and trim marker before it. */
static void
finish_action(struct parser *p)
{
	while (p->text.p[p->end] != '}')
		p->end++;
	leave_action(p);
}

static bool read_list(struct parser *p, struct action_list *list, enum ending *ret);

/* Parses the pipeline and body of if, with or range. `else if` starts a nested
 * action that shares the {{end}}. */
static bool
read_block(struct parser *p, enum action_kind kind, struct action *ret)
{
	struct action action = { .kind = kind }, inner;
	enum ending ending;
	bool ok;

	p->loops += kind == ACTION_RANGE;
	ok = enter(p) && read_pipe(p, false, &action.pipe);
	if (ok)
		finish_action(p);
	ok = ok && read_list(p, &action.body, &ending);
	p->loops -= kind == ACTION_RANGE;
	if (!ok)
		return false;
	if (ending == ENDING_ELSE) {
		skip_spaces(p);
		if (kind != ACTION_RANGE && p->at < p->end) {
			kind = consume_keyword(p, "if") ? ACTION_IF :
			    consume_keyword(p, "with")	? ACTION_WITH :
							  ACTION_TEXT;
			if (kind == ACTION_TEXT)
				return fail(p, "unexpected text after else");
			if (!read_block(p, kind, &inner))
				return false;
			avec_push(p->ctx->arena, &action.otherwise.all, inner);
			ending = ENDING_END;
		} else {
			if (p->at < p->end)
				return fail(p, "unexpected text after else");
			finish_action(p);
			if (!read_list(p, &action.otherwise, &ending))
				return false;
		}
	}
	if (ending != ENDING_END)
		return fail(p, ending == ENDING_EOF ? "unexpected EOF" : "unexpected {{else}}");
	p->depth--;
	*ret = action;
	return true;
}

/* Parses the actions up to {{end}} as the template `name`. */
static bool
read_named(struct parser *p, struct value name)
{
	struct action_list *list = arena_zalloc(p->ctx->arena, sizeof(*list));
	enum ending ending;

	finish_action(p);
	if (!enter(p) || !read_list(p, list, &ending))
		return false;
	p->depth--;
	if (ending != ENDING_END)
		return fail(p, "unexpected EOF");
	(void)map_put(&p->template->named, value_str(name), list);
	return true;
}

static bool
read_define(struct parser *p)
{
	struct value name;

	skip_spaces(p);
	if ((peek(p) != '"' && peek(p) != '`') || !read_string(p, &name))
		return p->status != BUILTIN_OK || fail(p, "unexpected token in define clause");
	return read_named(p, name);
}

/* Parses the quoted template name of a clause. */
static bool
read_name(struct parser *p, const char *unexpected, struct value *ret)
{
	skip_spaces(p);
	if (peek(p) != '"' && peek(p) != '`')
		return fail(p, "%s", unexpected);
	return read_string(p, ret);
}

/* Parses {{block "x" PIPE}}...{{end}}, which is {{define "x"}}...{{end}} plus
 * {{template "x" PIPE}}. */
static bool
read_named_block(struct parser *p, struct action *action)
{
	struct value name;

	action->kind = ACTION_TEMPLATE;
	if (!read_name(p, "unexpected token in block clause", &name))
		return false;
	action->text = value_str(name);
	skip_spaces(p);
	return read_pipe(p, false, &action->pipe) && read_named(p, name);
}

static bool
read_template(struct parser *p, struct action *action)
{
	struct value name;

	action->kind = ACTION_TEMPLATE;
	if (!read_name(p, "unexpected token in template clause", &name))
		return false;
	action->text = value_str(name);
	skip_spaces(p);
	if (p->at < p->end && !read_pipe(p, false, &action->pipe))
		return false;
	finish_action(p);
	return true;
}

static bool
read_jump(struct parser *p, enum action_kind kind, struct action *action)
{
	action->kind = kind;
	if (p->loops == 0)
		return fail(p, "{{%s}} outside {{range}}",
		    kind == ACTION_BREAK ? "break" : "continue");
	finish_action(p);
	return true;
}

/* Parses one action. Sets `*ret_ending` if it ends the enclosing list. */
static bool
read_action(struct parser *p, struct action_list *list, enum ending *ret_ending)
{
	struct action action = { .kind = ACTION_PIPE };
	bool ok;

	if (consume_keyword(p, "end")) {
		*ret_ending = ENDING_END;
		finish_action(p);
		return true;
	}
	if (consume_keyword(p, "else")) {
		*ret_ending = ENDING_ELSE;
		return true;
	}
	if (consume_keyword(p, "define"))
		return read_define(p);
	if (consume_keyword(p, "if")) {
		ok = read_block(p, ACTION_IF, &action);
	} else if (consume_keyword(p, "with")) {
		ok = read_block(p, ACTION_WITH, &action);
	} else if (consume_keyword(p, "range")) {
		ok = read_block(p, ACTION_RANGE, &action);
	} else if (consume_keyword(p, "block")) {
		ok = read_named_block(p, &action);
	} else if (consume_keyword(p, "template")) {
		ok = read_template(p, &action);
	} else if (consume_keyword(p, "break")) {
		ok = read_jump(p, ACTION_BREAK, &action);
	} else if (consume_keyword(p, "continue")) {
		ok = read_jump(p, ACTION_CONTINUE, &action);
	} else {
		ok = read_pipe(p, false, &action.pipe);
		if (ok)
			finish_action(p);
	}
	if (ok)
		avec_push(p->ctx->arena, &list->all, action);
	return ok;
}

/* Parses the text up to the next action and applies its trim marker. Returns
 * false if no action follows. */
static bool
read_text(struct parser *p, struct action_list *list)
{
	ptrdiff_t open = p->at < p->text.len ? str_find(p->text, STR("{{"), p->at) : -1;
	size_t end = open < 0 ? p->text.len : (size_t)open, to = end;
	struct action action = { .kind = ACTION_TEXT };

	if (open >= 0 && end + 3 < p->text.len && p->text.p[end + 2] == '-' &&
	    is_space(p->text.p[end + 3])) {
		while (to > p->at && is_space(p->text.p[to - 1]))
			to--;
		p->at = MIN(p->at, to);
		action.text = str_from(p->text.p + p->at, to - p->at);
		p->at = end + 3;
	} else {
		action.text = str_from(p->text.p + p->at, to - p->at);
		p->at = open < 0 ? end : end + 2;
	}
	if (action.text.len > 0)
		avec_push(p->ctx->arena, &list->all, action);
	return open >= 0;
}

static bool
read_list(struct parser *p, struct action_list *list, enum ending *ret)
{
	struct str rest;

	*ret = ENDING_NONE;
	while (*ret == ENDING_NONE) {
		if (!builtin_charge_steps(p->ctx, TEMPLATE_WORK)) {
			p->status = BUILTIN_HALT;
			return false;
		}
		if (!read_text(p, list)) {
			*ret = ENDING_EOF;
			return true;
		}
		rest = str_from(p->text.p + p->at, p->text.len - p->at);
		while (rest.len > 0 && is_space(rest.p[0]))
			rest = str_from(rest.p + 1, rest.len - 1);
		if (str_starts_with(rest, STR("/*"))) {
			if (!skip_comment(p))
				return false;
			continue;
		}
		if (!enter_action(p) || !read_action(p, list, ret))
			return false;
	}
	return true;
}

enum builtin_status
template_parse(struct builtin_ctx *ctx, struct str text, struct template *template)
{
	struct parser p = { .ctx = ctx, .template = template, .text = text };
	enum ending ending;

	if (!arena_room(ctx->arena, 32 * (text.len + 64)))
		return builtin_memory_exceeded(ctx);
	if (!read_list(&p, &template->main, &ending))
		return p.status;
	if (ending != ENDING_EOF &&
	    !fail(&p, "unexpected {{%s}}", ending == ENDING_END ? "end" : "else"))
		return p.status;
	return BUILTIN_OK;
}

void
template_fini(struct template *template)
{
	map_fini(&template->named);
}
