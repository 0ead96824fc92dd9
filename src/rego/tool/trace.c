/* Collects and prints evaluation traces in OPA's order and formats.
 *
 * The evaluator emits some events earlier than OPA would and marks them as
 * deferred (see rego/plan/trace.h). They are collected in separate lists, which
 * are inserted after the expression that they belong to. */
#include "rego/tool/trace.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>

#include "rego/syntax/parse.h"
#include "rego/syntax/print.h"
#include "rego/syntax/visit.h"
#include "rego/syntax/ast_dump.h"
#include "rego/tool/path_abbrev.h"

static const char *const op_names[] = {
	[TRACE_ENTER] = "Enter",
	[TRACE_EXIT] = "Exit",
	[TRACE_EVAL] = "Eval",
	[TRACE_REDO] = "Redo",
	[TRACE_FAIL] = "Fail",
	[TRACE_NOTE] = "Note",
	[TRACE_INDEX] = "Index",
	[TRACE_SAVE] = "Save",
};

/* -- collecting ----------------------------------------------------------- */

static bool
is_in_query(const struct ast_loc *loc)
{
	return loc->file == NULL || loc->file[0] == '\0';
}

static void
record_rule_value(struct trace_log *log, const struct trace_event *event)
{
	struct value *value;

	if (event->text.len == 0)
		return;
	value = arena_memdup(log->arena, &event->value, sizeof(*value));
	(void)map_put(&log->values, event->text, value);
}

/* Visitor state for collecting the variables and rules that a node mentions. */
struct mention {
	struct trace_log *log;
	const struct trace_event *event;
	struct trace_item *item;
};

static void
add_mentioned(const struct mention *m, struct trace_var var)
{
	for (size_t i = 0; i < m->item->shown.n; i++)
		if (str_eq(m->item->shown.items[i].raw, var.raw))
			return;
	avec_push(m->log->arena, &m->item->shown, var);
}

/* Returns true if the event can show the value of the rule `ref`. The value is
 * known only after the expression was evaluated, and under `with` only inside
 * that scope. A called function has no value. */
static bool
has_rule_value(const struct trace_event *event, const struct ast_term *ref)
{
	const struct ast_expr *expr = event->expr;

	return event->op != TRACE_EVAL &&
	    (expr == NULL ||
		((expr->kind != EXPR_CALL || expr->call.items[0] != ref) &&
		    (event->op != TRACE_REDO || expr->n_with == 0)));
}

static bool
collect_term(struct ast_visitor *visitor, struct ast_term *term)
{
	const struct mention *m = visitor->ctx;
	struct ast_term rule = *term;
	const struct value *value;
	struct buf path = { 0 };
	struct str name;

	if (term->kind == TERM_VAR)
		for (size_t i = 0; i < m->event->n_vars; i++)
			if (str_eq(m->event->vars[i].raw, term->var))
				add_mentioned(m, m->event->vars[i]);
	if (term->kind != TERM_REF || !has_rule_value(m->event, term) ||
	    !str_eq_c(term->list.items[0]->var, "data"))
		return false;
	/* Use the ref's constant prefix. */
	rule.list.n = 1;
	while (rule.list.n < term->list.n && term->list.items[rule.list.n]->kind == TERM_SCALAR)
		rule.list.n++;
	print_term(&rule, &path);
	value = map_get(&m->log->values, buf_str(&path));
	name = buf_move(m->log->arena, &path);
	if (value != NULL && value_defined(*value))
		add_mentioned(m, (struct trace_var){ name, name, *value });
	return false;
}

static void
walk_head(struct ast_visitor *visitor, const struct ast_head *head)
{
	ast_walk_list(visitor, &head->args);
	if (head->key != NULL)
		ast_walk_term(visitor, head->key);
	if (head->value != NULL)
		ast_walk_term(visitor, head->value);
	if (head->ref->list.n == 2)
		ast_walk_term(visitor, head->ref->list.items[1]);
}

/* Collects the variables and rules that the event's node mentions. For a rule
 * only the head counts, once the rule has a value. */
static void
collect_mentioned(struct trace_log *log, const struct trace_event *event, struct trace_item *item)
{
	struct mention mention = { log, event, item };
	struct ast_visitor visitor = { .term = collect_term, .ctx = &mention };

	if (event->rule != NULL && event->op != TRACE_ENTER)
		walk_head(&visitor, &event->rule->head);
	else if (event->node == TRACE_NODE_EXPR && event->expr != NULL)
		ast_walk_expr(&visitor, (struct ast_expr *)event->expr);
	else if (event->node == TRACE_NODE_BODY && event->body != NULL)
		ast_walk_body(&visitor, (struct ast_body *)event->body);
}

static void
add(struct trace_log *log, const struct trace_event *event)
{
	struct trace_item item = { .event = *event };
	size_t n = event->n_vars;

	if (++log->n > TRACE_EVENTS_MAX)
		return;
	if (log->sink.vars)
		collect_mentioned(log, event, &item);
	if (n > 0)
		item.vars = arena_memdup(log->arena, event->vars, n * sizeof(*item.vars));
	item.event.vars = item.vars;
	item.event.text.p = arena_strndup(log->arena, event->text.p, event->text.len);
	/* The query's text and AST may be freed before the log. */
	if (event->loc != NULL && is_in_query(event->loc)) {
		struct ast_loc *loc = arena_memdup(log->arena, event->loc, sizeof(*loc));

		loc->text.p = arena_strndup(log->arena, loc->text.p, loc->text.len);
		loc->file = "";
		item.event.loc = loc;
		item.event.expr = NULL;
		item.event.body = NULL;
	}
	avec_push(log->arena, &vec_last(&log->open)->list, item);
}

/* Returns true if the expression of event `i` occurs earlier in the list. */
static bool
is_repeated(const struct trace_items *items, size_t i)
{
	const struct trace_event *event = &items->list.items[i].event;

	for (size_t k = 0; k < i; k++)
		if (items->list.items[k].event.expr == event->expr &&
		    items->list.items[k].event.query == event->query)
			return true;
	return false;
}

/* Returns true if a deferred event is shown. After an early exit, only Exit
 * events and the first Redo of each expression remain. */
static bool
is_shown(const struct trace_items *items, size_t i, bool early)
{
	const struct trace_event *event = &items->list.items[i].event;

	if (!early || items->list.items[i].always_keep)
		return true;
	return i < TRACE_EARLY_MAX && event->node == TRACE_NODE_EXPR &&
	    (event->op == TRACE_EXIT || (event->op == TRACE_REDO && !is_repeated(items, i)));
}

/* Returns true if the event enters another rule for the calling query. That
 * rule was evaluated, so its events are shown even after an early exit. */
static bool
is_next_rule(const struct trace_items *items, size_t i)
{
	const struct trace_event *event = &items->list.items[i].event;

	return event->op == TRACE_ENTER && event->node == TRACE_NODE_RULE &&
	    event->parent == items->caller;
}

/* Appends the lists that were deferred since the expression began, newest
 * first, because the newest is the innermost. */
static void
flush_deferred(struct trace_log *log, bool early)
{
	while (log->deferred.n > 0) {
		const struct trace_items *items = log->deferred.items[--log->deferred.n];
		struct trace_items *to = vec_last(&log->open);
		bool first = early;

		if (items == NULL)
			return;
		for (size_t i = 0; i < items->list.n; i++) {
			struct trace_item item = items->list.items[i];

			first = first && !is_next_rule(items, i);
			if (!is_shown(items, i, first))
				continue;
			item.always_keep |= early && !first;
			avec_push(log->arena, &to->list, item);
		}
	}
}

static void
on_event(void *ctx, const struct trace_event *event)
{
	struct trace_log *log = ctx;
	struct trace_items *items;

	switch (event->op) {
	case TRACE_HOLD:
		record_rule_value(log, event);
		items = arena_zalloc(log->arena, sizeof(*items));
		items->caller = event->parent;
		avec_push(log->arena, &log->open, items);
		break;
	case TRACE_HOLD_END:
		items = log->open.items[--log->open.n];
		avec_push(log->arena, &log->deferred, items);
		break;
	case TRACE_VALUE:
		record_rule_value(log, event);
		break;
	case TRACE_DETACHED:
		items = NULL;
		avec_push(log->arena, &log->deferred, items);
		break;
	case TRACE_RELEASE:
	case TRACE_RELEASE_EARLY:
		flush_deferred(log, event->op == TRACE_RELEASE_EARLY);
		break;
	case TRACE_EVAL:
		items = NULL;
		avec_push(log->arena, &log->deferred, items);
		add(log, event);
		break;
	default:
		add(log, event);
		break;
	}
}

void
trace_log_init(struct trace_log *log, struct arena *arena, bool vars)
{
	struct trace_items *items = arena_zalloc(arena, sizeof(*items));

	*log = (struct trace_log){ .arena = arena,
		.sink = { .event = on_event, .ctx = log, .vars = vars } };
	avec_push(arena, &log->open, items);
}

void
trace_log_fini(struct trace_log *log)
{
	map_fini(&log->values);
}

/* -- selecting ------------------------------------------------------------ */

static bool
is_wanted(enum trace_mode mode, enum trace_op op)
{
	switch (mode) {
	case TRACE_NOTES:
		return op == TRACE_NOTE;
	case TRACE_FAILS:
		return op == TRACE_FAIL;
	case TRACE_NOTES_FAILS:
		return op == TRACE_NOTE || op == TRACE_FAIL;
	case TRACE_OFF:
		return false;
	case TRACE_FULL:
	case TRACE_DEBUG:
		return true;
	}
	return true;
}

/* The most recent Enter or Redo event of each query, indexed by query ID. */
struct entered {
	const struct trace_item **by_query;
	size_t n;
};

static void
add_path(const struct trace_log *log, const struct entered *entered, const struct trace_item *item,
    struct trace_items *ret)
{
	VEC(const struct trace_item *) path = { 0 };
	uint64_t query = item->event.query;

	avec_push(log->arena, &path, item);
	while (query < entered->n && entered->by_query[query] != NULL) {
		const struct trace_item *at = entered->by_query[query];

		avec_push(log->arena, &path, at);
		if (at->event.parent == query)
			break;
		query = at->event.parent;
	}
	for (size_t i = path.n; i > 0; i--)
		avec_push(log->arena, &ret->list, *path.items[i - 1]);
}

static size_t
count_queries(const struct trace_items *all)
{
	size_t n = 0;

	for (size_t i = 0; i < all->list.n; i++)
		n = MAX(n, (size_t)all->list.items[i].event.query + 1);
	return n;
}

struct trace_items
trace_log_select(const struct trace_log *log, enum trace_mode mode)
{
	const struct trace_items *all = log->open.items[0];
	struct trace_items ret = { 0 };
	struct entered entered = { .n = count_queries(all) };
	size_t bytes = entered.n * sizeof(*entered.by_query);

	if (mode == TRACE_FULL || mode == TRACE_DEBUG)
		return *all;
	entered.by_query = arena_zalloc(log->arena, bytes);
	for (size_t i = 0; i < all->list.n; i++) {
		const struct trace_item *item = &all->list.items[i];

		if (is_wanted(mode, item->event.op)) {
			add_path(log, &entered, item, &ret);
			memset(entered.by_query, 0, bytes);
		}
		if ((item->event.op == TRACE_ENTER || item->event.op == TRACE_REDO) &&
		    item->event.node != TRACE_NODE_EXPR)
			entered.by_query[item->event.query] = item;
	}
	return ret;
}

enum { CASE_NAME_DEPTH = 4 }; /* test_x[case.input.user.name] */

/* Returns true if the value, or one nested in it, is the key of the test case.
 * Keys are strings, so other values are compared as JSON. */
static bool
matches_case(struct value v, struct value key, unsigned depth)
{
	struct buf text = { 0 };
	bool equal;

	if (v.tag == VALUE_OBJECT && depth < CASE_NAME_DEPTH)
		for (uint32_t i = 0; i < v.len; i++)
			if (matches_case(v.pairs[i].val, key, depth + 1))
				return true;
	if (v.tag == VALUE_STRING)
		return value_eq(v, key);
	value_to_json(v, JSON_HTML_ESCAPE, &text);
	equal = str_eq(buf_str(&text), value_str(key));
	buf_fini(&text);
	return equal;
}

/* Returns true if the event belongs to the test case `key`. `*var` remembers
 * the last-bound variable that held the key, because earlier variables may hold
 * the whole list of cases. */
static bool
is_in_case(const struct trace_item *item, struct value key, struct str *var)
{
	size_t i = 0;
	bool inside = false;

	while (i < item->event.n_vars && !str_eq(item->vars[i].raw, *var))
		i++;
	if (i == item->event.n_vars)
		i = 0; /* The variable is out of scope or not yet known. */
	for (; i < item->event.n_vars; i++) {
		const struct trace_var *candidate = &item->vars[i];

		if (!matches_case(candidate->value, key, 0))
			continue;
		*var = candidate->raw;
		inside = true;
	}
	return inside;
}

const struct trace_item *
trace_last_fail(const struct trace_log *log, struct value key)
{
	const struct trace_items *all = log->open.items[0];
	const struct trace_item *last = NULL;
	struct str var = { "", 0 };
	bool inside = !value_defined(key);
	uint64_t test = 0; /* query ID of the test's body */

	for (size_t i = 0; i < all->list.n; i++) {
		const struct trace_item *item = &all->list.items[i];

		if (test == 0 && item->event.node == TRACE_NODE_RULE)
			test = item->event.query;
		if (value_defined(key) && item->event.query == test)
			inside = is_in_case(item, key, &var);
		if (inside && item->event.op == TRACE_FAIL && item->event.query != 0 &&
		    item->event.expr != NULL && item->event.expr->kind != EXPR_EVERY)
			last = item;
	}
	return last;
}

/* -- printing ------------------------------------------------------------- */

enum { LOCATION_WIDTH = 64 }; /* paths are abbreviated if a location is wider */

/* Maps each file path to the name shown in the location column. */
static void
name_files(struct arena *arena, const struct trace_items *items, struct map *ret_names)
{
	VEC(const char *) files = { 0 };
	const char **names;
	size_t widest = 0;

	for (size_t i = 0; i < items->list.n; i++) {
		const struct ast_loc *loc = items->list.items[i].event.loc;
		struct str file;

		if (loc == NULL)
			continue;
		file = str_from_c(is_in_query(loc) ? "query" : loc->file);
		widest = MAX(widest, file.len + 1 + (size_t)snprintf(NULL, 0, "%u", loc->row));
		if (is_in_query(loc) || map_has(ret_names, file))
			continue;
		(void)map_put(ret_names, file, (void *)loc->file);
		avec_push(arena, &files, loc->file);
	}
	if (widest <= LOCATION_WIDTH)
		return;
	names = arena_memdup(arena, files.items, files.n * sizeof(*names));
	path_shorten(arena, names, files.n, LOCATION_WIDTH, widest);
	for (size_t i = 0; i < files.n; i++)
		(void)map_put(ret_names, str_from_c(files.items[i]), (void *)names[i]);
}

static void
add_location(const struct ast_loc *loc, const struct map *names, struct buf *out)
{
	if (loc == NULL)
		return;
	if (is_in_query(loc))
		buf_printf(out, "query:%u", loc->row);
	else
		buf_printf(out, "%s:%u", (const char *)map_get(names, str_from_c(loc->file)),
		    loc->row);
}

/* Returns the nesting depth of the event's query, which is one more than its
 * parent's. */
static unsigned
query_depth(unsigned *depths, const struct trace_event *event)
{
	if (depths[event->query] == 0)
		depths[event->query] = depths[event->parent] + 1;
	return depths[event->query];
}

static void
add_event(const struct trace_event *event, unsigned depth, struct buf *out)
{
	bool outer = event->op == TRACE_ENTER ||
	    (event->op == TRACE_REDO && event->node != TRACE_NODE_EXPR);

	for (unsigned i = outer ? 1 : 0; i < depth; i++)
		buf_add_c(out, "| ");
	buf_printf(out, "%s ", op_names[event->op]);
	if (event->op == TRACE_NOTE) {
		buf_printf(out, "\"%s\"", event->message);
		return;
	}
	buf_add_str(out, event->text);
	if (event->message[0] != '\0')
		buf_printf(out, " %s", event->message);
}

static int
compare_vars(const void *a, const void *b)
{
	return str_cmp(((const struct trace_var *)a)->name, ((const struct trace_var *)b)->name);
}

static void
add_vars(const struct trace_item *item, struct buf *out)
{
	size_t n = item->shown.n;
	struct buf text = { 0 };

	if (n > 0)
		qsort(item->shown.items, n, sizeof(*item->shown.items), compare_vars);
	buf_add_byte(out, '{');
	for (size_t i = 0; i < n; i++) {
		const struct trace_var *var = &item->shown.items[i];

		buf_clear(&text);
		value_to_rego(var->value, &text);
		buf_printf(out, "%s" STR_FMT ": ", i > 0 ? ", " : "", STR_ARG(var->name));
		if (text.len <= TRACE_VALUE_MAX)
			buf_add_str(out, buf_str(&text));
		else
			buf_printf(out, "%.*s...", TRACE_VALUE_MAX - 3, buf_cstr(&text));
	}
	buf_add_byte(out, '}');
	buf_fini(&text);
}

struct row {
	struct str cells[3];
};

static struct row *
build_rows(struct arena *arena, const struct trace_items *items, bool vars)
{
	size_t n = items->list.n;
	struct row *rows = arena_array(arena, n, sizeof(*rows));
	unsigned *depths = arena_zalloc(arena, (count_queries(items) + 1) * sizeof(*depths));
	struct buf text = { 0 };
	struct map names = { 0 };

	name_files(arena, items, &names);
	for (size_t i = 0; i < n; i++) {
		const struct trace_item *item = &items->list.items[i];

		add_location(item->event.loc, &names, &text);
		rows[i].cells[0] = buf_move(arena, &text);
		add_event(&item->event, query_depth(depths, &item->event), &text);
		rows[i].cells[1] = buf_move(arena, &text);
		if (vars)
			add_vars(item, &text);
		rows[i].cells[2] = buf_move(arena, &text);
	}
	buf_fini(&text);
	map_fini(&names);
	return rows;
}

void
trace_print(const struct trace_items *items, bool vars, size_t indent, struct buf *out)
{
	struct arena *arena = arena_new();
	struct row *rows = build_rows(arena, items, vars);
	size_t widths[2] = { 0 }, n = items->list.n;

	for (size_t i = 0; i < n; i++)
		for (size_t k = 0; k < 2; k++)
			widths[k] = MAX(widths[k], rows[i].cells[k].len);
	for (size_t i = 0; i < n; i++) {
		const struct str *cells = rows[i].cells;

		buf_printf(out, "%*s" STR_FMT "%*s", (int)indent, "", STR_ARG(cells[0]),
		    (int)(widths[0] - cells[0].len + 5 + indent), "");
		buf_add_str(out, cells[1]);
		if (vars) {
			buf_printf(out, "%*s", (int)(widths[1] - cells[1].len + 5 + indent), "");
			buf_add_str(out, cells[2]);
		}
		/* OPA's writer indents every cell and the end of the line. */
		buf_printf(out, "%*s\n", (int)indent, "");
	}
	arena_free(arena);
}

static void
json_string(struct str text, struct buf *out)
{
	value_to_json(value_string(text), JSON_HTML_ESCAPE, out);
}

void
trace_json(const struct trace_items *items, struct buf *out)
{
	buf_add_byte(out, '[');
	for (size_t i = 0; i < items->list.n; i++) {
		const struct trace_event *event = &items->list.items[i].event;

		buf_printf(out, "%s{\"Op\":\"%s\",\"Node\":", i > 0 ? "," : "",
		    op_names[event->op]);
		json_string(event->text, out);
		buf_add_c(out, ",\"Location\":{\"file\":");
		json_string(str_from_c(event->loc != NULL && event->loc->file != NULL ?
				    event->loc->file :
				    ""),
		    out);
		buf_printf(out,
		    ",\"row\":%u,\"col\":%u},\"QueryID\":%llu,"
		    "\"ParentID\":%llu,\"Message\":",
		    event->loc != NULL ? event->loc->row : 0,
		    event->loc != NULL ? event->loc->col : 0, (unsigned long long)event->query,
		    (unsigned long long)event->parent);
		json_string(str_from_c(event->message), out);
		buf_add_byte(out, '}');
	}
	buf_add_byte(out, ']');
}

/* Renames a wildcard to OPA's name for the value of a single-term query. */
static bool
name_wildcard(struct ast_visitor *visitor, struct ast_term *term)
{
	UNUSED(visitor);
	if (term->kind == TERM_VAR && term->var.p[0] == '$')
		term->var = STR("$term1");
	return true;
}

/* Appends the AST of a node that is not part of a policy. Only its text was
 * kept, so it is parsed again. */
static void
add_text_node(const struct trace_event *event, struct buf *out)
{
	struct rego_errors errors = { .arena = arena_new() };
	struct ast_visitor visitor = { .term = name_wildcard };
	struct ast_body body;

	if (parse_query(errors.arena, NULL, event->text, REGO_V1, false, &body, &errors) != OK) {
		json_string(event->text, out);
	} else {
		ast_walk_body(&visitor, &body);
		if (event->node == TRACE_NODE_BODY)
			ast_dump_json_body(&body, out);
		else
			ast_dump_json_expr(body.exprs[0], out);
	}
	arena_free(errors.arena);
}

static void
add_node(const struct trace_event *event, struct buf *out)
{
	if (event->op == TRACE_NOTE)
		buf_add_c(out, "null");
	else if (event->node == TRACE_NODE_RULE && event->rule != NULL)
		ast_dump_json_rule(event->rule, out);
	else if (event->node == TRACE_NODE_EXPR && event->expr != NULL)
		ast_dump_json_expr(event->expr, out);
	else if (event->node == TRACE_NODE_BODY && event->body != NULL)
		ast_dump_json_body(event->body, out);
	else
		add_text_node(event, out);
}

/* Appends the event's variables. Returns false if the output would grow beyond
 * `end` bytes: events share values in memory, but the JSON repeats them. */
static bool
add_locals(const struct trace_item *item, size_t end, struct buf *out)
{
	buf_add_c(out, ",\"locals\":[");
	for (size_t k = 0; item->vars != NULL && k < item->event.n_vars; k++) {
		struct value v = item->vars[k].value;

		if (out->len + value_total_size(v) * sizeof(v) > end)
			return false;
		buf_printf(out, "%s{\"key\":{\"type\":\"var\",\"value\":", k > 0 ? "," : "");
		json_string(item->vars[k].raw, out);
		buf_add_c(out, "},\"value\":");
		ast_dump_json_value(v, out);
		buf_add_byte(out, '}');
	}
	buf_add_byte(out, ']');
	return out->len <= end;
}

void
trace_rest_json(const struct trace_items *items, size_t max, struct buf *out)
{
	static const char *const types[] = {
		[TRACE_NODE_BODY] = "body", [TRACE_NODE_RULE] = "rule", [TRACE_NODE_EXPR] = "expr"
	};
	/* The last Eval event of each query. An Index event shows that event's node. */
	const struct trace_event **last_eval = mem_calloc(count_queries(items) + 1,
	    sizeof(const struct trace_event *));
	size_t end = out->len + max;

	buf_add_byte(out, '[');
	for (size_t i = 0; i < items->list.n; i++) {
		const struct trace_item *item = &items->list.items[i];
		const struct trace_event *event = &item->event;
		const struct trace_event *last = last_eval[event->query];
		size_t before = out->len;

		buf_printf(out,
		    "%s{\"op\":\"%c%s\",\"query_id\":%llu,"
		    "\"parent_id\":%llu,\"type\":\"%s\",\"node\":",
		    i > 0 ? "," : "", op_names[event->op][0] | 0x20, op_names[event->op] + 1,
		    (unsigned long long)event->query, (unsigned long long)event->parent,
		    event->op == TRACE_NOTE ? "" : types[event->node]);
		add_node(event->op == TRACE_INDEX && last != NULL ? last : event, out);
		if (event->op == TRACE_EVAL)
			last_eval[event->query] = event;
		if (!add_locals(item, end, out)) {
			out->len = before;
			break;
		}
		if (event->message[0] != '\0') {
			buf_add_c(out, ",\"message\":");
			json_string(str_from_c(event->message), out);
		}
		buf_add_byte(out, '}');
	}
	buf_add_byte(out, ']');
	mem_free(last_eval);
}

void
trace_report(const struct trace_log *log, enum trace_mode mode, bool vars, struct report *report)
{
	struct trace_items items = trace_log_select(log, mode);
	struct report_part part;
	struct buf json = { 0 }, pretty = { 0 };

	if (items.list.n == 0)
		return;
	trace_print(&items, vars, 0, &pretty);
	trace_json(&items, &json);
	part = report_part_new(report->arena, "explanation", &json, &pretty);
	part.first = true;
	report->parts[report->n_parts++] = part;
}

/* -- stack traces -- */

void
trace_add_stacks(struct rego_policy *traced, struct str query, const struct rego_options *options,
    const struct rego_eval *eval, struct rego_errors *errors, struct rego_errors *builtin_errors)
{
	struct arena *arena = arena_new();
	struct rego_errors traced_errors = { .arena = errors->arena };
	struct rego_errors builtin = { .arena = errors->arena, .limit = SIZE_MAX };
	struct rego_eval traced_eval = *eval;
	struct rego_query *prepared = NULL;
	struct rego_results results;

	traced_eval.print = NULL;
	traced_eval.builtin_errors = builtin_errors != NULL ? &builtin : NULL;
	if (rego_prepare(traced, query, options, &prepared, &traced_errors) == OK)
		(void)rego_eval(prepared, &traced_eval, arena, &results, &traced_errors);
	rego_errors_copy_stacks(errors, &traced_errors);
	if (builtin_errors != NULL)
		rego_errors_copy_stacks(builtin_errors, &builtin);
	rego_query_free(prepared);
	arena_free(arena);
}
