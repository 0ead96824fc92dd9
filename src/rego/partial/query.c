/* A query: bodies of which one must hold, and rules that they still name. */
#include "rego/partial/inner.h"
#include "rego/syntax/print.h"

struct residue {
	struct partial *p;
	VEC(const struct rule_node *) documents; /* named in what is left */
	struct var_set written; /* queries */
	struct partial_answer *ret;
};

/* -- refs in what is left --------------------------------------------------------- */

/* data.a.b as data.partial.a.b, whose rules are part of the answer. */
static void
name_document(struct residue *r, struct ast_list *ref)
{
	struct arena *arena = r->p->arena;
	struct ast_term *part;
	struct ast_list longer = { .n = ref->n + 1 };
	const struct rule_node *node;
	bool in_world = r->p->in_world;
	size_t used, i = 0;

	r->p->in_world = true;
	node = partial_document(r->p, ref, &used);
	r->p->in_world = in_world;
	if (node == NULL)
		return;
	part = ast_new_term(arena, TERM_SCALAR);
	part->scalar = value_string_c("partial");
	longer.items = arena_array(arena, longer.n, sizeof(part));
	longer.items[0] = ref->items[0];
	longer.items[1] = part;
	for (size_t k = 1; k < ref->n; k++)
		longer.items[k + 1] = ref->items[k];
	*ref = longer;
	while (i < r->documents.n && r->documents.items[i] != node)
		i++;
	if (i == r->documents.n)
		avec_push(arena, &r->documents, node);
}

static bool
settle_term(struct ast_visitor *visitor, struct ast_term *term)
{
	struct residue *r = visitor->ctx;
	struct value v;

	if (term->kind != TERM_REF || term->list.items[0]->kind != TERM_VAR ||
	    !var_is_root(term->list.items[0]->var))
		return false;
	if (partial_constant(r->p, term, &v)) {
		term->kind = TERM_SCALAR;
		term->scalar = v;
		return true;
	}
	if (ast_is_var(term->list.items[0], "data"))
		name_document(r, &term->list);
	return false;
}

static bool
settle_expr(struct ast_visitor *visitor, struct ast_expr *expr)
{
	struct partial *p = ((struct residue *)visitor->ctx)->p;
	bool in_world = p->in_world;

	if (expr->n_with == 0)
		return false;
	p->in_world = true;
	ast_walk_expr_terms(visitor, expr);
	p->in_world = in_world;
	ast_walk_withs(visitor, expr);
	return true;
}

/* What a `with` replaces keeps its name. */
static bool
settle_with(struct ast_visitor *visitor, struct ast_with *with)
{
	ast_walk_term(visitor, with->value);
	return true;
}

static void
settle(struct residue *r, struct partial_case *one)
{
	struct ast_visitor visitor = {
		.term = settle_term,
		.expr = settle_expr,
		.with = settle_with,
		.ctx = r,
	};

	ast_walk_body(&visitor, &one->body);
	if (one->head.key != NULL)
		ast_walk_term(&visitor, one->head.key);
	if (one->head.value != NULL)
		ast_walk_term(&visitor, one->head.value);
}

/* -- rules ------------------------------------------------------------------------- */

/* The module of the package in the answer; a new one begins with its name. */
static struct buf *
module_of(struct residue *r, const struct ast_term *package)
{
	struct partial_module *module;
	struct partial_module added = { 0 };
	struct buf name = { 0 };

	print_term(package, &name);
	for (size_t i = 0; i < r->ret->modules.n; i++) {
		module = &r->ret->modules.items[i];
		if (str_eq_c(buf_str(&name), module->package)) {
			buf_fini(&name);
			return &module->text;
		}
	}
	added.package = arena_strndup(r->p->arena, name.data, name.len);
	buf_fini(&name);
	/* Behind `data`. */
	buf_printf(&added.text, "package partial%s\n", added.package + 4);
	avec_push(r->p->arena, &r->ret->modules, added);
	return &vec_last(&r->ret->modules).text;
}

/* It is there, though nothing makes it hold: a set is empty, not undefined. */
static void
write_nothing(const struct ast_rule *rule, struct buf *out)
{
	struct ast_term zero = {
		.kind = TERM_SCALAR, .loc = &ast_nowhere, .scalar = value_int(0)
	};
	struct ast_head head = rule->head;

	if (head.key != NULL)
		head.key = &zero;
	if (head.value != NULL)
		head.value = &zero;
	head.assign = true;
	print_head(&head, out);
	buf_add_c(out, " if false\n");
}

static void
write_document(struct residue *r, const struct rule_node *node)
{
	size_t n = 0;

	for (size_t i = 0; i < node->n_rules; i++) {
		const struct ast_rule *rule = node->rules[i];
		struct partial_bodies bodies = partial_inline(r->p,
		    &rule->body);
		struct buf *out;

		if (rule->is_default) {
			out = module_of(r, rule->module->package);
			buf_add_byte(out, '\n');
			print_rule(rule, out);
			buf_add_byte(out, '\n');
			continue;
		}
		for (size_t k = 0; k < bodies.n; k++) {
			struct partial_cases cases;

			partial_body(r->p, &rule->head, &bodies.items[k],
			    PARTIAL_QUERIES_MAX, &cases);
			for (size_t c = 0; c < cases.list.n; c++, n++)
				settle(r, &cases.list.items[c]);
			if (cases.list.n == 0)
				continue;
			out = module_of(r, rule->module->package);
			buf_add_byte(out, '\n');
			partial_write(r->p, &cases, out);
			buf_add_byte(out, '\n');
		}
	}
	if (n == 0)
		write_nothing(node->rules[0],
		    module_of(r, node->rules[0]->module->package));
}

/* -- queries ------------------------------------------------------------------------- */

/* A head that keeps the variables that the results show: those that the query does
 * not declare. */
static struct ast_head
query_head(struct arena *arena, const struct query_var *vars, size_t n)
{
	struct ast_head head = { .loc = ast_nowhere };

	head.ref = ast_new_term(arena, TERM_REF);
	head.ref->list.items = arena_array(arena, n + 1,
	    sizeof(struct ast_term *));
	for (size_t i = 0; i <= n; i++) {
		struct ast_term *var = ast_new_term(arena, TERM_VAR);

		var->var = i == 0 ? STR("query") : vars[i - 1].var;
		if (!var_is_generated(var->var))
			head.ref->list.items[head.ref->list.n++] = var;
	}
	head.value = ast_new_term(arena, TERM_SCALAR);
	head.value->scalar = value_bool(true);
	return head;
}

static void
write_query(struct residue *r, struct partial_case *one)
{
	struct arena *arena = r->p->arena;
	struct buf text = { 0 };
	struct str copy;

	settle(r, one);
	for (size_t i = 0; i < one->body.n; i++) {
		print_expr(one->body.exprs[i], &text);
		buf_add_byte(&text, '\n');
	}
	copy = str_from(arena_strndup(arena, text.data, text.len), text.len);
	buf_fini(&text);
	if (var_set_has(&r->written, copy))
		return;
	var_set_add(arena, &r->written, copy);
	avec_push(arena, &r->ret->queries, copy);
	avec_push(arena, &r->ret->bodies, one->body);
}

void
partial_query(const struct plan *plan, const struct partial_how *how,
    const struct compiled_query *query, struct arena *arena,
    struct partial_answer *ret)
{
	struct partial p;
	struct residue r = { .p = &p, .ret = ret };
	struct ast_head head = query_head(arena, query->vars, query->n_vars);
	struct partial_bodies bodies;

	*ret = (struct partial_answer){ 0 };
	partial_init(&p, plan, how, arena);
	p.enumerates = true;
	p.in_world = false;
	bodies = partial_inline(&p, &query->body);
	for (size_t i = 0; i < bodies.n; i++) {
		struct partial_cases cases;

		partial_body(&p, &head, &bodies.items[i], PARTIAL_QUERIES_MAX,
		    &cases);
		for (size_t k = 0; k < cases.list.n; k++)
			write_query(&r, &cases.list.items[k]);
	}
	p.in_world = true;
	for (size_t i = 0; i < r.documents.n; i++)
		write_document(&r, r.documents.items[i]);
}

void
partial_answer_fini(struct partial_answer *answer)
{
	for (size_t i = 0; i < answer->modules.n; i++)
		buf_fini(&answer->modules.items[i].text);
}
