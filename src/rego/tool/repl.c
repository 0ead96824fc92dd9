/* Statements of a session: what they are, and what comes of them. */
#include "rego/tool/repl.h"

#include <stdlib.h>

#include "rego/builtin/builtin.h"
#include "rego/syntax/print.h"
#include "rego/tool/report.h"
#include "rego/tool/repl_internal.h"

/* Modules of the session are known by this name, with the number of lines
 * before what the user wrote behind it. */
#define SESSION_FILE "<session>:"

struct session *
session_new(const struct load *load, enum rego_version version)
{
	struct session *session = mem_zalloc(sizeof(*session));

	session->arena = arena_new();
	session->scratch = arena_new();
	session->load = load;
	session->limit = SESSION_LIMIT;
	session->version = version;
	return session;
}

void
session_free(struct session *session)
{
	if (session == NULL)
		return;
	buf_fini(&session->pending);
	arena_free(session->scratch);
	arena_free(session->arena);
	mem_free(session);
}

void
session_set_json(struct session *session, bool json)
{
	session->json = json;
}

void
session_set_cancel(struct session *session, const atomic_bool *cancel)
{
	session->cancel = cancel;
}

void
session_set_net(struct session *session, const struct rego_net *net)
{
	session->host.net = net;
}

/* -- packages ------------------------------------------------------------- */

struct session_package *
session_package(struct session *session, const char *path)
{
	for (size_t i = 0; i < session->packages.n; i++)
		if (strcmp(session->packages.items[i].path, path) == 0)
			return &session->packages.items[i];
	return NULL;
}

static const char *
current_path(const struct session *session)
{
	return session->current == NULL ? "repl" : session->current->path;
}

static void
enter_package(struct session *session, const char *path)
{
	struct session_package package = {
		.path = arena_strdup(session->arena, path),
	};

	if (session_package(session, path) == NULL) {
		if (session->packages.n >= SESSION_PACKAGES_MAX) {
			buf_printf(&session->answer->out,
			    "more than %d packages\n", SESSION_PACKAGES_MAX);
			return;
		}
		avec_push(session->arena, &session->packages, package);
	}
	session->current = session_package(session, path);
}

void
session_header(const struct session_package *package, struct buf *out)
{
	buf_printf(out, "package %s\n", package->path);
	for (size_t i = 0; i < package->imports.n; i++)
		buf_printf(out, "import %s\n", package->imports.items[i]);
}

/* -- compiling ------------------------------------------------------------ */

static struct str
keep(struct arena *arena, const struct buf *text)
{
	return str_from(arena_strndup(arena, text->data, text->len), text->len);
}

/* Places are those of what the user wrote. */
static void
mend_places(struct rego_errors *errors)
{
	size_t len = strlen(SESSION_FILE);

	for (size_t i = 0; i < errors->list.n; i++) {
		struct ast_loc *loc = &errors->list.items[i].loc;

		if (loc->file == NULL ||
		    strncmp(loc->file, SESSION_FILE, len) != 0)
			continue;
		loc->row -= MIN(loc->row, (unsigned)atoi(loc->file + len));
		loc->file = NULL;
	}
}

static bool
is_traced(const struct session *session)
{
	return session->explain != TRACE_OFF || session->profile ||
	    session->traceback;
}

/* Modules are parsed and compiled anew for each statement: one lap. */
static void
session_lap(void *ctx, enum rego_phase phase)
{
	struct session *session = ctx;

	if (phase != REGO_MODULE_PARSE && session->watch.arena != NULL)
		stopwatch_done(&session->watch, phase);
}

enum err
session_compile(struct session *session, struct value data,
    struct rego_policy **ret, struct rego_errors *errors)
{
	const struct rego_watch watch = { session_lap, session };
	const struct rego_options how = { .print = true, .host = true,
		.trace = is_traced(session), .watch = &watch, .data = data,
		.data_last = session->load->bundles };
	VEC(struct rego_source) sources = { 0 };
	struct buf text = { 0 };
	enum err e;

	for (size_t i = 0; i < session->load->sources.n; i++)
		avec_push(session->scratch, &sources,
		    session->load->sources.items[i]);
	for (size_t i = 0; i < session->packages.n; i++) {
		const struct session_package *p = &session->packages.items[i];
		const char *file = arena_printf(session->scratch,
		    SESSION_FILE "%zu", p->imports.n + 1);

		for (size_t k = 0; k < p->rules.n; k++) {
			struct rego_source source = { .file = file,
				.version = session->version };

			buf_clear(&text);
			session_header(p, &text);
			buf_add_str(&text, p->rules.items[k].text);
			buf_add_byte(&text, '\n');
			source.text = keep(session->scratch, &text);
			avec_push(session->scratch, &sources, source);
		}
	}
	buf_fini(&text);
	e = rego_compile(sources.items, sources.n, &how, ret, errors);
	if (e != OK)
		mend_places(errors);
	return e;
}

enum err
session_check(struct session *session, struct rego_errors *errors)
{
	struct rego_policy *policy = NULL;
	enum err e = session_compile(session, session->load->data, &policy,
	    errors);

	rego_policy_unref(policy);
	return e;
}

enum err
session_load(struct session *session, const struct load *load,
    struct rego_errors *errors)
{
	const struct load *before = session->load;
	enum err e;

	session->load = load;
	e = session_check(session, errors);
	if (e != OK)
		session->load = before;
	return e;
}

void
session_tell(struct session *session, const struct rego_errors *errors)
{
	report_errors(errors, false, &session->answer->out);
}

/* Does it all compile? Tells why not. */
static MUST_CHECK enum err
compiles(struct session *session)
{
	struct rego_errors errors = { .arena = session->scratch };
	struct rego_policy *policy = NULL;
	enum err e = session_compile(session, VALUE_UNDEF, &policy, &errors);

	if (e != OK)
		session_tell(session, &errors);
	rego_policy_unref(policy);
	return e;
}

/* -- rules ---------------------------------------------------------------- */

static bool
same_part(const struct ast_term *a, const struct ast_term *b)
{
	struct buf x = { 0 }, y = { 0 };
	bool same;

	print_term(a, &x);
	print_term(b, &y);
	same = str_eq(buf_str(&x), buf_str(&y));
	buf_fini(&x);
	buf_fini(&y);
	return same;
}

/* Is one of them where the other begins? */
static bool
overlap(const struct ast_list *a, const struct ast_list *b)
{
	for (size_t i = 0; i < MIN(a->n, b->n); i++)
		if (!same_part(a->items[i], b->items[i]))
			return false;
	return true;
}

enum err
session_unset(struct session *session, const struct ast_list *path,
    bool *ret_found)
{
	struct session_package *package = session->current, before;
	enum err e;

	*ret_found = false;
	if (package == NULL)
		return OK;
	before = *package;
	package->rules.items = NULL;
	package->rules.n = package->rules.cap = 0;
	for (size_t i = 0; i < before.rules.n; i++)
		if (!overlap(&before.rules.items[i].path, path))
			avec_push(session->arena, &package->rules,
			    before.rules.items[i]);
	if (package->rules.n == before.rules.n) {
		package->rules = before.rules;
		return OK;
	}
	e = compiles(session);
	if (e != OK) {
		package->rules = before.rules;
		return e;
	}
	session->n_rules -= before.rules.n - package->rules.n;
	*ret_found = true;
	return OK;
}

/* One rule, as text; `parsed` says what it is. */
static void
add_rule(struct session *session, struct str text,
    const struct ast_rule *parsed)
{
	struct session_rule rule = { 0 };
	struct buf ref = { 0 };
	bool again = false;

	if (session->n_rules >= SESSION_RULES_MAX) {
		buf_printf(&session->answer->out, "more than %d rules\n",
		    SESSION_RULES_MAX);
		return;
	}
	if (parsed->head.assign &&
	    session_unset(session, &parsed->head.ref->list, &again) != OK)
		return;
	if (session->current == NULL)
		enter_package(session, current_path(session));
	print_term(parsed->head.ref, &ref);
	rule.text = str_from(arena_strndup(session->arena, text.p, text.len),
	    text.len);
	rule.ref = arena_strdup(session->arena, buf_cstr(&ref));
	rule.path = parsed->head.ref->list;
	buf_fini(&ref);
	avec_push(session->arena, &session->current->rules, rule);
	if (compiles(session) != OK) {
		session->current->rules.n--;
		return;
	}
	session->n_rules++;
	if (!session->json)
		buf_printf(&session->answer->out, "Rule '%s' %s in package "
		    "%s. Type 'show' to see rules.\n", rule.ref,
		    again ? "re-defined" : "defined",
		    session->current->path);
}

static void
add_import(struct session *session, const struct ast_import *import)
{
	struct buf text = { 0 };
	bool known = false;

	if (session->current == NULL)
		enter_package(session, current_path(session));
	print_term(import->path, &text);
	if (import->alias.len > 0)
		buf_printf(&text, " as " STR_FMT, STR_ARG(import->alias));
	for (size_t i = 0; i < session->current->imports.n; i++)
		known |= str_eq_c(buf_str(&text),
		    session->current->imports.items[i]);
	if (!known)
		avec_push(session->arena, &session->current->imports,
		    arena_strdup(session->arena, buf_cstr(&text)));
	buf_fini(&text);
}

/* -- reading statements --------------------------------------------------- */

enum statement { STATEMENT_NONE, STATEMENT_QUERY, STATEMENT_MODULE };

struct statements {
	enum statement kind;
	struct ast_body body;
	struct ast_module *module;
	struct str text; /* of the module: what stands before is ours */
	size_t header; /* bytes of that */
	bool own_package; /* the package was written, too */
};

static bool
is_blank(struct str text)
{
	bool comment = false;

	for (size_t i = 0; i < text.len; i++) {
		comment = text.p[i] == '#' || (comment && text.p[i] != '\n');
		if (!comment && strchr(" \t\r\n", text.p[i]) == NULL)
			return false;
	}
	return true;
}

static bool
begins_with_word(struct str text, struct str word)
{
	while (text.len > 0 && strchr(" \t\r\n", text.p[0]) != NULL)
		text.p++, text.len--;
	return str_starts_with(text, word) && text.len > word.len &&
	    strchr(" \t", text.p[word.len]) != NULL;
}

static MUST_CHECK enum err
read_module(struct session *session, struct str text, struct statements *ret,
    struct rego_errors *errors)
{
	struct session_package none = { .path = "repl" };
	const struct session_package *package = session->current == NULL ?
	    &none : session->current;
	struct buf whole = { 0 };
	enum err e;

	ret->own_package = begins_with_word(text, STR("package"));
	if (!ret->own_package)
		session_header(package, &whole);
	ret->header = whole.len;
	buf_add_str(&whole, text);
	ret->text = keep(session->arena, &whole);
	buf_fini(&whole);
	e = parse_module(session->arena, arena_printf(session->scratch,
	    SESSION_FILE "%zu", ret->own_package ? 0 :
	    package->imports.n + 1), ret->text, session->version,
	    &ret->module, errors);
	mend_places(errors);
	return e;
}

/* Is the first of these errors further on in the text? */
static bool
is_further(const struct rego_errors *a, const struct rego_errors *b)
{
	const struct ast_loc *x = &a->list.items[0].loc;
	const struct ast_loc *y = &b->list.items[0].loc;

	return x->row != y->row ? x->row > y->row : x->col > y->col;
}

/* A query, or else rules. What is neither has the errors of what it looks
 * like: of the reading that came further. */
static MUST_CHECK enum err
read_statements(struct session *session, struct str text,
    struct statements *ret, struct rego_errors *errors)
{
	struct rego_errors of_query = { .arena = errors->arena };
	struct parse_how how = { .version = session->version,
		.one_statement = true };
	enum err e;

	*ret = (struct statements){ 0 };
	if (is_blank(text))
		return OK;
	for (size_t i = 0; session->current != NULL &&
	    i < session->current->imports.n; i++)
		how.not_keyword |= strcmp(session->current->imports.items[i],
		    "future.keywords.not") == 0;
	ret->kind = STATEMENT_QUERY;
	if (!begins_with_word(text, STR("package")) &&
	    !begins_with_word(text, STR("import")) &&
	    parse_query_how(session->scratch, "", text, &how, &ret->body,
	    &of_query) == OK)
		return OK;
	ret->kind = STATEMENT_MODULE;
	e = read_module(session, text, ret, errors);
	if (e != OK && of_query.list.n > 0 && is_further(&of_query, errors))
		*errors = of_query;
	return e;
}

/* -- answering ------------------------------------------------------------ */

/* What the package "repl.input" says. */
static MUST_CHECK enum err
find_input(struct session *session, struct rego_policy *policy,
    struct value *ret, struct rego_errors *errors)
{
	const struct rego_options how = { 0 };
	const struct rego_eval eval = { .data = session->load->data,
		.now_ns = clock_wall_ns(),
		.cancel = session->cancel,
		.host = &session->host };
	struct rego_query *query = NULL;
	enum err e;

	e = rego_prepare(policy, STR("data.repl.input"), &how, &query, errors);
	if (e == OK)
		e = rego_eval_value(query, &eval, session->scratch, ret,
		    errors);
	rego_query_free(query);
	return e;
}

/* The engine asks for a term's value as `_`, which nobody wrote. */
static void
forget_result(struct rego_errors *errors)
{
	size_t n = 0;

	for (size_t i = 0; i < errors->list.n; i++)
		if (errors->list.n == 1 ||
		    strcmp(errors->list.items[i].text, "var _ is unsafe") != 0)
			errors->list.items[n++] = errors->list.items[i];
	errors->list.n = n;
}

/* Those who hear what an evaluation does. */
struct listeners {
	struct session *session;
	struct trace_log log;
	struct profile profile;
};

static void
on_trace(void *ctx, const struct trace_event *event)
{
	struct listeners *l = ctx;

	if (l->session->explain != TRACE_OFF)
		l->log.sink.event(l->log.sink.ctx, event);
	if (l->session->profile)
		l->profile.sink.event(l->profile.sink.ctx, event);
}

static void
listeners_init(struct listeners *l)
{
	trace_log_init(&l->log, l->session->scratch, false);
	profile_init(&l->profile, l->session->scratch);
}

/* In the order of the JSON. */
static void
listeners_report(struct listeners *l, struct report *report)
{
	struct session *session = l->session;
	struct arena *arena = session->scratch;

	if (session->metrics)
		report->parts[report->n_parts++] =
		    stopwatch_report(&session->watch, arena);
	if (session->explain != TRACE_OFF)
		trace_report(&l->log, session->explain, false, report);
	if (session->profile)
		report->parts[report->n_parts++] = profile_report(&l->profile,
		    NULL, 0, 0);
	profile_fini(&l->profile);
	trace_log_fini(&l->log);
}

static void
answer_query(struct session *session, struct rego_policy *policy,
    struct value input, struct str text)
{
	const struct session_package *package = session->current;
	VEC(const char *) imports = { 0 };
	const struct rego_watch watch = { session_lap, session };
	struct rego_options how = { .print = true, .watch = &watch,
		.trace = is_traced(session),
		.package = current_path(session) };
	struct rego_errors errors = { .arena = session->scratch };
	struct report report = { .errors = &errors,
		.arena = session->scratch, .limit = session->limit };
	struct rego_query *query = NULL;
	struct listeners listeners = { .session = session };
	struct rego_errors collected = { .arena = session->scratch };
	const struct rego_trace sink = { .event = on_trace, .ctx = &listeners };
	struct rego_eval eval = { .input = input,
		.data = session->load->data,
		.now_ns = clock_wall_ns(),
		.seed = rng_os_u64(),
		.builtin_errors = session->strict_errors ? &collected : NULL,
		.cancel = session->cancel,
		.print = &session->answer->err,
		.host = &session->host };

	for (size_t i = 0; package != NULL && i < package->imports.n; i++) {
		const char *path = package->imports.items[i];

		if (strncmp(path, "future.", 7) == 0)
			how.not_keyword |= strcmp(path + 7, "keywords.not") ==
			    0;
		else if (strncmp(path, "rego.", 5) != 0)
			avec_push(session->scratch, &imports, path);
	}
	how.imports = imports.items;
	how.n_imports = imports.n;
	if (rego_prepare(policy, text, &how, &query, &errors) != OK) {
		forget_result(&errors);
		session_tell(session, &errors);
		return;
	}
	report.query = query;
	listeners_init(&listeners);
	if (is_traced(session))
		eval.trace = &sink;
	IGNORE_RESULT(rego_eval(query, &eval, session->scratch, &report.results,
	    &errors));
	if (collected.list.n > 0) { /* the first is fatal, but not at once */
		errors.list.n = 0;
		avec_push(session->scratch, &errors.list,
		    collected.list.items[0]);
		report.results = (struct rego_results){ 0 };
	}
	if (errors.list.n > 0 && !session->traceback)
		errors.list.items[0].n_stack = 0;
	stopwatch_lap(&session->watch, "rego_query_eval");
	listeners_report(&listeners, &report);
	report_write(&report, session->json ? REPORT_JSON : REPORT_PRETTY,
	    &session->answer->out, &session->answer->out);
	rego_query_free(query);
}

/* "a" of the expression `a = b` or `a := b` without more around it; NULL for
 * any other. */
static const struct ast_term *
defined_by(const struct ast_body *body, bool *ret_assign)
{
	const struct ast_expr *expr = body->exprs[0];
	const struct ast_term *op;

	if (body->n != 1 || expr->kind != EXPR_CALL || expr->negated ||
	    expr->n_with > 0 || expr->call.n != 3)
		return NULL;
	op = expr->call.items[0];
	if (op->kind != TERM_REF || op->list.n != 1 ||
	    op->list.items[0]->kind != TERM_VAR)
		return NULL;
	*ret_assign = str_eq_c(op->list.items[0]->var, "assign");
	if (!*ret_assign && !str_eq_c(op->list.items[0]->var, "eq"))
		return NULL;
	return expr->call.items[1];
}

/* Is it the name of an import, or of something that has rules already? */
static bool
is_known(const struct session *session, const struct rego_policy *policy,
    const struct ast_term *term)
{
	struct buf path = { 0 };
	bool known = false;

	buf_printf(&path, "data.%s.", current_path(session));
	print_term(term, &path);
	for (size_t i = 0; i < rego_policy_n_rules(policy) && !known; i++) {
		const char *rule = rego_policy_rule(policy, i).path;
		size_t len = strlen(rule);

		known = strncmp(buf_cstr(&path), rule, len) == 0 &&
		    (path.data[len] == '\0' || path.data[len] == '.' ||
		    path.data[len] == '[');
	}
	buf_clear(&path);
	print_term(term, &path);
	for (size_t i = 0; session->current != NULL && !known &&
	    i < session->current->imports.n; i++) {
		const char *import = session->current->imports.items[i];
		const char *as = strstr(import, " as ");
		const char *dot = strrchr(import, '.');

		known = str_eq_c(buf_str(&path), as != NULL ? as + 4 :
		    dot != NULL ? dot + 1 : import);
	}
	buf_fini(&path);
	return known;
}

/* `x := 1` and, where x is new, `x = 1` define rules. */
static bool
define(struct session *session, const struct rego_policy *policy,
    struct str text, const struct ast_body *body)
{
	struct rego_errors errors = { .arena = session->scratch };
	const struct ast_term *term;
	struct statements rule = { 0 };
	bool assign = false;

	term = defined_by(body, &assign);
	if (term == NULL || (!assign && is_known(session, policy, term)))
		return false;
	if (term->kind == TERM_REF && term->list.n > 1 &&
	    term->list.items[0]->kind == TERM_VAR &&
	    (str_eq_c(term->list.items[0]->var, "data") ||
	    str_eq_c(term->list.items[0]->var, "input")))
		return false;
	if (read_module(session, text, &rule, &errors) != OK) {
		/* A head that is not finished in v1 is an error of its own. */
		if (term->kind != TERM_CALL)
			return false;
		session_tell(session, &errors);
		return true;
	}
	if (rule.module->n_rules != 1)
		return false;
	add_rule(session, text, rule.module->rules[0]);
	return true;
}

static void
run_query(struct session *session, struct str text, const struct ast_body *body)
{
	struct rego_errors errors = { .arena = session->scratch };
	struct rego_policy *policy = NULL;
	struct value input = VALUE_UNDEF;

	if (session_compile(session, VALUE_UNDEF, &policy, &errors) != OK ||
	    find_input(session, policy, &input, &errors) != OK)
		session_tell(session, &errors);
	else if (!define(session, policy, text, body))
		answer_query(session, policy, input, text);
	rego_policy_unref(policy);
}

static void
run_module(struct session *session, const struct statements *s)
{
	const struct ast_module *module = s->module;
	size_t n_known = s->own_package || session->current == NULL ? 0 :
	    session->current->imports.n;

	if (s->own_package) {
		struct buf path = { 0 };

		print_term(module->package, &path);
		enter_package(session, buf_cstr(&path) + strlen("data."));
		buf_fini(&path);
	}
	for (size_t i = n_known; i < module->n_imports; i++)
		add_import(session, &module->imports[i]);
	for (size_t i = 0; i < module->n_rules; i++) {
		const struct ast_rule *rule = module->rules[i];
		size_t from = rule->loc.offset, to = s->text.len;

		/* A head with several bodies is several rules. */
		if (i > 0 && from == module->rules[i - 1]->loc.offset)
			continue;
		for (size_t k = i + 1; k < module->n_rules; k++)
			if (module->rules[k]->loc.offset > from) {
				to = module->rules[k]->loc.offset;
				break;
			}
		add_rule(session, str_from(s->text.p + from, to - from), rule);
	}
}

/* Runs the pending text, or lets it wait. */
static void
run_pending(struct session *session, bool complete)
{
	struct rego_errors errors = { .arena = session->scratch };
	struct str text = keep(session->scratch, &session->pending);
	struct statements s;

	if (read_statements(session, text, &s, &errors) != OK) {
		if (!complete)
			return;
		session_tell(session, &errors);
	} else if (s.kind == STATEMENT_QUERY) {
		run_query(session, text, &s.body);
	} else if (s.kind == STATEMENT_MODULE) {
		run_module(session, &s);
	}
	buf_clear(&session->pending);
}

void
session_line(struct session *session, struct str line, bool complete,
    struct session_answer *answer)
{
	bool first = session->pending.len == 0;

	arena_reset(session->scratch);
	session->answer = answer;
	session->watch = (struct stopwatch){ .arena = session->scratch };
	stopwatch_start(&session->watch);
	if (session->pending.len + line.len > SESSION_LINE_MAX) {
		buf_printf(&answer->out, "a statement of more than %d bytes\n",
		    SESSION_LINE_MAX);
		buf_clear(&session->pending);
	} else if (!first || !session_command(session, line)) {
		if (!first)
			buf_add_byte(&session->pending, '\n');
		buf_add_str(&session->pending, line);
		if (first || complete || line.len == 0)
			run_pending(session, complete || !first);
	}
	session->answer = NULL;
	session->watch.arena = NULL;
}

bool
session_is_complete(struct session *session, struct str text)
{
	struct rego_errors errors = { .arena = session->scratch };
	struct statements s;

	arena_reset(session->scratch);
	if (is_blank(text) || session_is_command(text) ||
	    text.p[text.len - 1] == '\n')
		return true;
	return read_statements(session, text, &s, &errors) == OK;
}

/* -- completion ----------------------------------------------------------- */

struct candidates {
	struct str prefix;
	struct arena *arena;
	const char **names;
	size_t n, max;
};

static void
offer(struct candidates *c, const char *name)
{
	if (!str_starts_with(str_from_c(name), c->prefix) || c->n >= c->max)
		return;
	for (size_t i = 0; i < c->n; i++)
		if (strcmp(c->names[i], name) == 0)
			return;
	c->names[c->n++] = arena_strdup(c->arena, name);
}

size_t
session_complete(struct session *session, struct str prefix, bool begins_line,
    struct arena *arena, const char **ret, size_t max)
{
	struct candidates c = { prefix, arena, ret, 0, max };
	const struct session_package *package = session->current;
	struct rego_errors errors = { .arena = session->scratch };
	struct rego_policy *policy = NULL;
	const struct builtin *builtins;
	size_t n;

	arena_reset(session->scratch);
	if (session_compile(session, VALUE_UNDEF, &policy, &errors) == OK)
		for (size_t i = 0; i < rego_policy_n_rules(policy); i++)
			offer(&c, rego_policy_rule(policy, i).path);
	rego_policy_unref(policy);
	for (size_t i = 0; package != NULL && i < package->rules.n; i++)
		offer(&c, package->rules.items[i].ref);
	for (size_t i = 0; package != NULL && i < package->imports.n; i++) {
		const char *as = strstr(package->imports.items[i], " as ");

		offer(&c, as != NULL ? as + 4 : package->imports.items[i]);
	}
	builtins = builtin_all(&n);
	for (size_t i = 0; i < n; i++)
		offer(&c, builtins[i].name);
	for (size_t i = 0; begins_line && session_command_name(i) != NULL; i++)
		offer(&c, session_command_name(i));
	offer(&c, "data");
	offer(&c, "input");
	if (c.n > 0)
		qsort(ret, c.n, sizeof(*ret), str_sort_c);
	return c.n;
}
