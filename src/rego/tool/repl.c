/* The Rego REPL: parses each statement as a query, rule, import or package
 * declaration, and evaluates or stores it. */
#include "rego/tool/repl.h"

#include <stdlib.h>

#include "rego/builtin/builtin.h"
#include "rego/syntax/print.h"
#include "rego/tool/result_format.h"
#include "rego/tool/repl_internal.h"

/* File name prefix of the REPL's modules. It is followed by the number of
 * generated header lines that precede the user's text. */
#define REPL_FILE "<session>:"

struct repl *
repl_new(const struct load *load, enum rego_version version)
{
	struct repl *repl = mem_zalloc(sizeof(*repl));

	repl->arena = arena_new();
	repl->scratch = arena_new();
	repl->load = load;
	repl->limit = REPL_PRETTY_LIMIT;
	repl->version = version;
	return repl;
}

void
repl_free(struct repl *repl)
{
	if (repl == NULL)
		return;
	buf_fini(&repl->pending);
	arena_free(repl->scratch);
	arena_free(repl->arena);
	mem_free(repl);
}

void
repl_set_json(struct repl *repl, bool json)
{
	repl->json = json;
}

void
repl_set_cancel(struct repl *repl, const atomic_bool *cancel)
{
	repl->cancel = cancel;
}

void
repl_set_host(struct repl *repl, const struct rego_host *host)
{
	repl->host = *host;
}

/* -- packages ------------------------------------------------------------- */

struct repl_package *
repl_find_package(struct repl *repl, const char *path)
{
	for (size_t i = 0; i < repl->packages.n; i++)
		if (strcmp(repl->packages.items[i].path, path) == 0)
			return &repl->packages.items[i];
	return NULL;
}

static const char *
current_path(const struct repl *repl)
{
	return repl->current == NULL ? "repl" : repl->current->path;
}

static void
enter_package(struct repl *repl, const char *path)
{
	struct repl_package package = {
		.path = arena_strdup(repl->arena, path),
	};

	if (repl_find_package(repl, path) == NULL) {
		if (repl->packages.n >= REPL_PACKAGES_MAX) {
			buf_printf(&repl->output->out,
			    "cannot create package: the limit is %d packages\n", REPL_PACKAGES_MAX);
			return;
		}
		avec_push(repl->arena, &repl->packages, package);
	}
	repl->current = repl_find_package(repl, path);
}

void
repl_write_header(const struct repl_package *package, struct buf *out)
{
	buf_printf(out, "package %s\n", package->path);
	for (size_t i = 0; i < package->imports.n; i++)
		buf_printf(out, "import %s\n", package->imports.items[i]);
}

/* -- compiling ------------------------------------------------------------ */

static struct str
copy_text(struct arena *arena, const struct buf *text)
{
	return str_from(arena_strndup(arena, text->data, text->len), text->len);
}

/* Makes error locations relative to the text that the user typed. */
static void
adjust_locations(struct rego_errors *errors)
{
	size_t len = strlen(REPL_FILE);

	for (size_t i = 0; i < errors->list.n; i++) {
		struct ast_loc *loc = &errors->list.items[i].loc;

		if (loc->file == NULL || strncmp(loc->file, REPL_FILE, len) != 0)
			continue;
		loc->row -= MIN(loc->row, (unsigned)atoi(loc->file + len));
		loc->file = NULL;
	}
}

static bool
is_traced(const struct repl *repl)
{
	return repl->explain != TRACE_OFF || repl->profile || repl->traceback;
}

/* Records a compiler phase. Parsing and compiling the modules count as one lap. */
static void
on_phase_done(void *ctx, enum rego_phase phase)
{
	struct repl *repl = ctx;

	if (phase != REGO_MODULE_PARSE && repl->watch.arena != NULL)
		stopwatch_done(&repl->watch, phase);
}

enum err
repl_compile(struct repl *repl, struct value data, struct rego_policy **ret,
    struct rego_errors *errors)
{
	const struct rego_watch watch = { on_phase_done, repl };
	const struct rego_options options = { .print = true,
		.host = true,
		.trace = is_traced(repl),
		.watch = &watch,
		.data = data,
		.data_last = repl->load->has_bundle_data };
	VEC(struct rego_source) sources = { 0 };
	struct buf text = { 0 };
	enum err e;

	for (size_t i = 0; i < repl->load->sources.n; i++)
		avec_push(repl->scratch, &sources, repl->load->sources.items[i]);
	for (size_t i = 0; i < repl->packages.n; i++) {
		const struct repl_package *p = &repl->packages.items[i];
		const char *file = arena_printf(repl->scratch, REPL_FILE "%zu", p->imports.n + 1);

		for (size_t k = 0; k < p->rules.n; k++) {
			struct rego_source source = { .file = file, .version = repl->version };

			buf_clear(&text);
			repl_write_header(p, &text);
			buf_add_str(&text, p->rules.items[k].text);
			buf_add_byte(&text, '\n');
			source.text = copy_text(repl->scratch, &text);
			avec_push(repl->scratch, &sources, source);
		}
	}
	buf_fini(&text);
	e = rego_compile(sources.items, sources.n, &options, ret, errors);
	if (e != OK)
		adjust_locations(errors);
	return e;
}

enum err
repl_check(struct repl *repl, struct rego_errors *errors)
{
	struct rego_policy *policy = NULL;
	enum err e = repl_compile(repl, repl->load->data, &policy, errors);

	rego_policy_unref(policy);
	return e;
}

enum err
repl_reload(struct repl *repl, const struct load *load, struct rego_errors *errors)
{
	const struct load *before = repl->load;
	enum err e;

	repl->load = load;
	e = repl_check(repl, errors);
	if (e != OK)
		repl->load = before;
	return e;
}

void
repl_print_errors(struct repl *repl, const struct rego_errors *errors)
{
	report_errors(errors, false, &repl->output->out);
}

/* Checks that all rules compile, and prints the errors if they do not. */
static MUST_CHECK enum err
check_rules(struct repl *repl)
{
	struct rego_errors errors = { .arena = repl->scratch };
	struct rego_policy *policy = NULL;
	enum err e = repl_compile(repl, VALUE_UNDEF, &policy, &errors);

	if (e != OK)
		repl_print_errors(repl, &errors);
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

/* Returns true if one path is a prefix of the other. */
static bool
overlap(const struct ast_list *a, const struct ast_list *b)
{
	for (size_t i = 0; i < MIN(a->n, b->n); i++)
		if (!same_part(a->items[i], b->items[i]))
			return false;
	return true;
}

enum err
repl_unset(struct repl *repl, const struct ast_list *path, bool *ret_found)
{
	struct repl_package *package = repl->current, before;
	enum err e;

	*ret_found = false;
	if (package == NULL)
		return OK;
	before = *package;
	package->rules.items = NULL;
	package->rules.n = package->rules.cap = 0;
	for (size_t i = 0; i < before.rules.n; i++)
		if (!overlap(&before.rules.items[i].path, path))
			avec_push(repl->arena, &package->rules, before.rules.items[i]);
	if (package->rules.n == before.rules.n) {
		package->rules = before.rules;
		return OK;
	}
	e = check_rules(repl);
	if (e != OK) {
		package->rules = before.rules;
		return e;
	}
	repl->n_rules -= before.rules.n - package->rules.n;
	*ret_found = true;
	return OK;
}

/* Adds one rule, given as source text and in parsed form. */
static void
add_rule(struct repl *repl, struct str text, const struct ast_rule *parsed)
{
	struct repl_rule rule = { 0 };
	struct buf ref = { 0 };
	bool redefined = false;

	if (repl->n_rules >= REPL_RULES_MAX) {
		buf_printf(&repl->output->out, "cannot define rule: the limit is %d rules\n",
		    REPL_RULES_MAX);
		return;
	}
	if (parsed->head.assign && repl_unset(repl, &parsed->head.ref->list, &redefined) != OK)
		return;
	if (repl->current == NULL)
		enter_package(repl, current_path(repl));
	print_term(parsed->head.ref, &ref);
	rule.text = str_from(arena_strndup(repl->arena, text.p, text.len), text.len);
	rule.ref = arena_strdup(repl->arena, buf_cstr(&ref));
	rule.path = parsed->head.ref->list;
	buf_fini(&ref);
	avec_push(repl->arena, &repl->current->rules, rule);
	if (check_rules(repl) != OK) {
		repl->current->rules.n--;
		return;
	}
	repl->n_rules++;
	if (!repl->json)
		buf_printf(&repl->output->out,
		    "Rule '%s' %s in package %s. Type 'show' to see rules.\n", rule.ref,
		    redefined ? "re-defined" : "defined", repl->current->path);
}

static void
add_import(struct repl *repl, const struct ast_import *import)
{
	struct buf text = { 0 };
	bool known = false;

	if (repl->current == NULL)
		enter_package(repl, current_path(repl));
	print_term(import->path, &text);
	if (import->alias.len > 0)
		buf_printf(&text, " as " STR_FMT, STR_ARG(import->alias));
	for (size_t i = 0; i < repl->current->imports.n; i++)
		known |= str_eq_c(buf_str(&text), repl->current->imports.items[i]);
	if (!known)
		avec_push(repl->arena, &repl->current->imports,
		    arena_strdup(repl->arena, buf_cstr(&text)));
	buf_fini(&text);
}

/* -- parsing statements -- */

enum statement { STATEMENT_NONE, STATEMENT_QUERY, STATEMENT_MODULE };

struct statements {
	enum statement kind;
	struct ast_body body;
	struct ast_module *module;
	struct str text; /* module source, including the generated header */
	size_t header; /* bytes of generated header */
	bool has_package; /* the user typed the package declaration */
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
read_module(struct repl *repl, struct str text, struct statements *ret, struct rego_errors *errors)
{
	struct repl_package none = { .path = "repl" };
	const struct repl_package *package = repl->current == NULL ? &none : repl->current;
	struct buf whole = { 0 };
	enum err e;

	ret->has_package = begins_with_word(text, STR("package"));
	if (!ret->has_package)
		repl_write_header(package, &whole);
	ret->header = whole.len;
	buf_add_str(&whole, text);
	ret->text = copy_text(repl->arena, &whole);
	buf_fini(&whole);
	e = parse_module(repl->arena,
	    arena_printf(repl->scratch, REPL_FILE "%zu",
		ret->has_package ? 0 : package->imports.n + 1),
	    ret->text, repl->version, &ret->module, errors);
	adjust_locations(errors);
	return e;
}

/* Returns true if the first error of `a` comes later in the text than that of `b`. */
static bool
is_further(const struct rego_errors *a, const struct rego_errors *b)
{
	const struct ast_loc *x = &a->list.items[0].loc;
	const struct ast_loc *y = &b->list.items[0].loc;

	return x->row != y->row ? x->row > y->row : x->col > y->col;
}

/* Parses the text as a query, or else as a module. If both fail, reports the
 * errors of the parse that got further. */
static MUST_CHECK enum err
read_statements(struct repl *repl, struct str text, struct statements *ret,
    struct rego_errors *errors)
{
	struct rego_errors query_errors = { .arena = errors->arena };
	struct parser_options options = { .version = repl->version, .one_statement = true };
	enum err e;

	*ret = (struct statements){ 0 };
	if (is_blank(text))
		return OK;
	for (size_t i = 0; repl->current != NULL && i < repl->current->imports.n; i++)
		options.not_keyword |= strcmp(repl->current->imports.items[i],
					   "future.keywords.not") == 0;
	ret->kind = STATEMENT_QUERY;
	if (!begins_with_word(text, STR("package")) && !begins_with_word(text, STR("import")) &&
	    parse_query_with_options(repl->scratch, "", text, &options, &ret->body,
		&query_errors) == OK)
		return OK;
	ret->kind = STATEMENT_MODULE;
	e = read_module(repl, text, ret, errors);
	if (e != OK && query_errors.list.n > 0 && is_further(&query_errors, errors))
		*errors = query_errors;
	return e;
}

/* -- evaluation -- */

/* Evaluates data.repl.input, which provides the input document. */
static MUST_CHECK enum err
find_input(struct repl *repl, struct rego_policy *policy, struct value *ret,
    struct rego_errors *errors)
{
	const struct rego_options options = { 0 };
	const struct rego_eval eval = { .data = repl->load->data,
		.now_ns = clock_wall_ns(),
		.cancel = repl->cancel,
		.host = &repl->host };
	struct rego_query *query = NULL;
	enum err e;

	e = rego_prepare(policy, STR("data.repl.input"), &options, &query, errors);
	if (e == OK)
		e = rego_eval_value(query, &eval, repl->scratch, ret, errors);
	rego_query_free(query);
	return e;
}

/* Removes the follow-up error about `_`, the variable to which the engine binds
 * a term's value. The user did not write it. */
static void
drop_wildcard_errors(struct rego_errors *errors)
{
	size_t n = 0;

	for (size_t i = 0; i < errors->list.n; i++)
		if (errors->list.n == 1 ||
		    strcmp(errors->list.items[i].text, "var _ is unsafe") != 0)
			errors->list.items[n++] = errors->list.items[i];
	errors->list.n = n;
}

/* The consumers of trace events for one query. */
struct tracers {
	struct repl *session;
	struct trace_log log;
	struct profile profile;
};

static void
on_trace(void *ctx, const struct trace_event *event)
{
	struct tracers *l = ctx;

	if (l->session->explain != TRACE_OFF)
		l->log.sink.event(l->log.sink.ctx, event);
	if (l->session->profile)
		l->profile.sink.event(l->profile.sink.ctx, event);
}

static void
tracers_init(struct tracers *l)
{
	trace_log_init(&l->log, l->session->scratch, false);
	profile_init(&l->profile, l->session->scratch);
}

/* Adds the report parts in the order of OPA's JSON output, and frees the tracers. */
static void
tracers_report(struct tracers *l, struct report *report)
{
	struct repl *repl = l->session;
	struct arena *arena = repl->scratch;

	if (repl->metrics)
		report->parts[report->n_parts++] = stopwatch_report(&repl->watch, arena);
	if (repl->explain != TRACE_OFF)
		trace_report(&l->log, repl->explain, false, report);
	if (repl->profile)
		report->parts[report->n_parts++] = profile_report(&l->profile, NULL, 0, 0);
	profile_fini(&l->profile);
	trace_log_fini(&l->log);
}

static void
evaluate_query(struct repl *repl, struct rego_policy *policy, struct value input, struct str text)
{
	const struct repl_package *package = repl->current;
	VEC(const char *) imports = { 0 };
	const struct rego_watch watch = { on_phase_done, repl };
	struct rego_options options = { .print = true,
		.watch = &watch,
		.trace = is_traced(repl),
		.package = current_path(repl) };
	struct rego_errors errors = { .arena = repl->scratch };
	struct report report = { .errors = &errors, .arena = repl->scratch, .limit = repl->limit };
	struct rego_query *query = NULL;
	struct tracers tracers = { .session = repl };
	struct rego_errors collected = { .arena = repl->scratch };
	const struct rego_trace sink = { .event = on_trace, .ctx = &tracers };
	struct rego_eval eval = { .input = input,
		.data = repl->load->data,
		.now_ns = clock_wall_ns(),
		.seed = rng_os_u64(),
		.builtin_errors = repl->strict_errors ? &collected : NULL,
		.cancel = repl->cancel,
		.print = &repl->output->err,
		.host = &repl->host };

	for (size_t i = 0; package != NULL && i < package->imports.n; i++) {
		const char *path = package->imports.items[i];

		if (strncmp(path, "future.", 7) == 0)
			options.not_keyword |= strcmp(path + 7, "keywords.not") == 0;
		else if (strncmp(path, "rego.", 5) != 0)
			avec_push(repl->scratch, &imports, path);
	}
	options.imports = imports.items;
	options.n_imports = imports.n;
	if (rego_prepare(policy, text, &options, &query, &errors) != OK) {
		drop_wildcard_errors(&errors);
		repl_print_errors(repl, &errors);
		return;
	}
	report.query = query;
	tracers_init(&tracers);
	if (is_traced(repl))
		eval.trace = &sink;
	IGNORE_RESULT(rego_eval(query, &eval, repl->scratch, &report.results, &errors));
	if (collected.list.n > 0) { /* The first builtin error fails the query. */
		errors.list.n = 0;
		avec_push(repl->scratch, &errors.list, collected.list.items[0]);
		report.results = (struct rego_results){ 0 };
	}
	if (errors.list.n > 0 && !repl->traceback)
		errors.list.items[0].n_stack = 0;
	stopwatch_lap(&repl->watch, "rego_query_eval");
	tracers_report(&tracers, &report);
	report_write(&report, repl->json ? REPORT_JSON : REPORT_PRETTY, &repl->output->out,
	    &repl->output->out);
	rego_query_free(query);
}

/* Returns the left side if the body is just `a = b` or `a := b`, otherwise NULL. */
static const struct ast_term *
assignment_target(const struct ast_body *body, bool *ret_assign)
{
	const struct ast_expr *expr = body->exprs[0];
	const struct ast_term *op;

	if (body->n != 1 || expr->kind != EXPR_CALL || expr->negated || expr->n_with > 0 ||
	    expr->call.n != 3)
		return NULL;
	op = expr->call.items[0];
	if (op->kind != TERM_REF || op->list.n != 1 || op->list.items[0]->kind != TERM_VAR)
		return NULL;
	*ret_assign = str_eq_c(op->list.items[0]->var, "assign");
	if (!*ret_assign && !str_eq_c(op->list.items[0]->var, "eq"))
		return NULL;
	return expr->call.items[1];
}

/* Returns true if the term names an import or an existing rule. */
static bool
is_known(const struct repl *repl, const struct rego_policy *policy, const struct ast_term *term)
{
	struct buf path = { 0 };
	bool known = false;

	buf_printf(&path, "data.%s.", current_path(repl));
	print_term(term, &path);
	for (size_t i = 0; i < rego_policy_n_rules(policy) && !known; i++) {
		const char *rule = rego_policy_rule(policy, i).path;
		size_t len = strlen(rule);

		known = strncmp(buf_cstr(&path), rule, len) == 0 &&
		    (path.data[len] == '\0' || path.data[len] == '.' || path.data[len] == '[');
	}
	buf_clear(&path);
	print_term(term, &path);
	for (size_t i = 0; repl->current != NULL && !known && i < repl->current->imports.n; i++) {
		const char *import = repl->current->imports.items[i];
		const char *as = strstr(import, " as ");
		const char *dot = strrchr(import, '.');

		known = str_eq_c(buf_str(&path),
		    as != NULL	    ? as + 4 :
			dot != NULL ? dot + 1 :
				      import);
	}
	buf_fini(&path);
	return known;
}

/* Treats `x := 1`, and `x = 1` for a new x, as a rule definition. Returns false
 * if the statement is a query. */
static bool
try_define_rule(struct repl *repl, const struct rego_policy *policy, struct str text,
    const struct ast_body *body)
{
	struct rego_errors errors = { .arena = repl->scratch };
	const struct ast_term *term;
	struct statements rule = { 0 };
	bool assign = false;

	term = assignment_target(body, &assign);
	if (term == NULL || (!assign && is_known(repl, policy, term)))
		return false;
	if (term->kind == TERM_REF && term->list.n > 1 && term->list.items[0]->kind == TERM_VAR &&
	    (str_eq_c(term->list.items[0]->var, "data") ||
		str_eq_c(term->list.items[0]->var, "input")))
		return false;
	if (read_module(repl, text, &rule, &errors) != OK) {
		/* A function head cannot be a query, so report its parse error. */
		if (term->kind != TERM_CALL)
			return false;
		repl_print_errors(repl, &errors);
		return true;
	}
	if (rule.module->n_rules != 1)
		return false;
	add_rule(repl, text, rule.module->rules[0]);
	return true;
}

static void
run_query(struct repl *repl, struct str text, const struct ast_body *body)
{
	struct rego_errors errors = { .arena = repl->scratch };
	struct rego_policy *policy = NULL;
	struct value input = VALUE_UNDEF;

	if (repl_compile(repl, VALUE_UNDEF, &policy, &errors) != OK ||
	    find_input(repl, policy, &input, &errors) != OK)
		repl_print_errors(repl, &errors);
	else if (!try_define_rule(repl, policy, text, body))
		evaluate_query(repl, policy, input, text);
	rego_policy_unref(policy);
}

static void
run_module(struct repl *repl, const struct statements *s)
{
	const struct ast_module *module = s->module;
	size_t n_known = s->has_package || repl->current == NULL ? 0 : repl->current->imports.n;

	if (s->has_package) {
		struct buf path = { 0 };

		print_term(module->package, &path);
		enter_package(repl, buf_cstr(&path) + strlen("data."));
		buf_fini(&path);
	}
	for (size_t i = n_known; i < module->n_imports; i++)
		add_import(repl, &module->imports[i]);
	for (size_t i = 0; i < module->n_rules; i++) {
		const struct ast_rule *rule = module->rules[i];
		size_t from = rule->loc.offset, to = s->text.len;

		/* A head with several bodies parses as several rules at one offset. */
		if (i > 0 && from == module->rules[i - 1]->loc.offset)
			continue;
		for (size_t k = i + 1; k < module->n_rules; k++)
			if (module->rules[k]->loc.offset > from) {
				to = module->rules[k]->loc.offset;
				break;
			}
		add_rule(repl, str_from(s->text.p + from, to - from), rule);
	}
}

/* Runs the pending text. Text that does not parse stays pending unless
 * `complete` is set. */
static void
run_pending(struct repl *repl, bool complete)
{
	struct rego_errors errors = { .arena = repl->scratch };
	struct str text = copy_text(repl->scratch, &repl->pending);
	struct statements s;

	if (read_statements(repl, text, &s, &errors) != OK) {
		if (!complete)
			return;
		repl_print_errors(repl, &errors);
	} else if (s.kind == STATEMENT_QUERY) {
		run_query(repl, text, &s.body);
	} else if (s.kind == STATEMENT_MODULE) {
		run_module(repl, &s);
	}
	buf_clear(&repl->pending);
}

void
repl_handle_line(struct repl *repl, struct str line, bool complete, struct repl_output *output)
{
	bool first = repl->pending.len == 0;

	arena_reset(repl->scratch);
	repl->output = output;
	repl->watch = (struct stopwatch){ .arena = repl->scratch };
	stopwatch_start(&repl->watch);
	if (repl->pending.len + line.len > REPL_STATEMENT_MAX) {
		buf_printf(&output->out, "statement is too long: the limit is %d bytes\n",
		    REPL_STATEMENT_MAX);
		buf_clear(&repl->pending);
	} else if (!first || !repl_run_command(repl, line)) {
		if (!first)
			buf_add_byte(&repl->pending, '\n');
		buf_add_str(&repl->pending, line);
		if (first || complete || line.len == 0)
			run_pending(repl, complete || !first);
	}
	repl->output = NULL;
	repl->watch.arena = NULL;
}

bool
repl_is_complete(struct repl *repl, struct str text)
{
	struct rego_errors errors = { .arena = repl->scratch };
	struct statements s;

	arena_reset(repl->scratch);
	if (is_blank(text) || repl_is_command(text) || text.p[text.len - 1] == '\n')
		return true;
	return read_statements(repl, text, &s, &errors) == OK;
}

/* -- completion ----------------------------------------------------------- */

struct candidates {
	struct str prefix;
	struct arena *arena;
	const char **names;
	size_t n, max;
};

static void
add_candidate(struct candidates *c, const char *name)
{
	if (!str_starts_with(str_from_c(name), c->prefix) || c->n >= c->max)
		return;
	for (size_t i = 0; i < c->n; i++)
		if (strcmp(c->names[i], name) == 0)
			return;
	c->names[c->n++] = arena_strdup(c->arena, name);
}

size_t
repl_complete(struct repl *repl, struct str prefix, bool begins_line, struct arena *arena,
    const char **ret, size_t max)
{
	struct candidates c = { prefix, arena, ret, 0, max };
	const struct repl_package *package = repl->current;
	struct rego_errors errors = { .arena = repl->scratch };
	struct rego_policy *policy = NULL;
	const struct builtin *builtins;
	size_t n;

	arena_reset(repl->scratch);
	if (repl_compile(repl, VALUE_UNDEF, &policy, &errors) == OK)
		for (size_t i = 0; i < rego_policy_n_rules(policy); i++)
			add_candidate(&c, rego_policy_rule(policy, i).path);
	rego_policy_unref(policy);
	for (size_t i = 0; package != NULL && i < package->rules.n; i++)
		add_candidate(&c, package->rules.items[i].ref);
	for (size_t i = 0; package != NULL && i < package->imports.n; i++) {
		const char *as = strstr(package->imports.items[i], " as ");

		add_candidate(&c, as != NULL ? as + 4 : package->imports.items[i]);
	}
	builtins = builtin_all(&n);
	for (size_t i = 0; i < n; i++)
		add_candidate(&c, builtins[i].name);
	for (size_t i = 0; begins_line && repl_command_name(i) != NULL; i++)
		add_candidate(&c, repl_command_name(i));
	add_candidate(&c, "data");
	add_candidate(&c, "input");
	if (c.n > 0)
		qsort(ret, c.n, sizeof(*ret), str_sort_c);
	return c.n;
}
