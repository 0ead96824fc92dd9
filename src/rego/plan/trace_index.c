/* Emulates OPA's rule indexing for traces: extracts each rule's conditions on
 * the input, base documents and arguments, so that a trace names the same rules
 * as OPA's. It selects events and never a result (rego/traced_eval.h).
 *
 * Like OPA's indexer, it ignores the operands of `and` and `or` and variables
 * that iterate over a literal, and does not look up keys in data collections. */
#include "rego/plan/internal.h"

enum { INDEX_PATH_MAX = 64 };

/* A variable that is bound to a constant. */
struct constant_var {
	struct str var;
	struct value value;
};

/* A variable that iterates over a collection. */
struct element {
	struct str var;
	struct ir_index_ref ref; /* The collection. */
};

struct indexer {
	struct planner *p;
	const struct ast_rule *rule;
	VEC(struct constant_var) known;
	VEC(struct element) elements;
	VEC(struct ir_index_condition) conditions;
};

static const struct value *
find_constant(const struct indexer *ix, struct str var)
{
	for (size_t i = ix->known.n; i > 0; i--)
		if (str_eq(ix->known.items[i - 1].var, var))
			return &ix->known.items[i - 1].value;
	return NULL;
}

/* Refs */

static bool
same_ref(const struct ir_index_ref *a, const struct ir_index_ref *b)
{
	if (a->arg != b->arg || a->data != b->data || a->n != b->n)
		return false;
	for (uint32_t i = 0; i < a->n; i++)
		if (!value_eq(a->path[i], b->path[i]))
			return false;
	return true;
}

/* Resolves a variable to the document that it was assigned, or to an argument. */
static bool
find_var(const struct indexer *ix, struct str var, struct ir_index_ref *ret)
{
	const struct ast_list *args = &ix->rule->head.args;

	for (size_t i = 0; i < ix->conditions.n; i++) {
		const struct ir_index_condition *c = &ix->conditions.items[i];

		if (c->test == IR_INDEX_DEFINED && str_eq(c->text, var)) {
			*ret = c->ref;
			return true;
		}
	}
	for (size_t i = 0; i < args->n; i++) {
		if (args->items[i]->kind != TERM_VAR || !str_eq(args->items[i]->var, var))
			continue;
		*ret = (struct ir_index_ref){ .arg = (int32_t)i };
		return true;
	}
	return false;
}

/* Returns true if the ref is a base document with no rules at or below it. */
static bool
is_base(struct planner *p, const struct ir_index_ref *ref)
{
	const struct rule_node *node = p->plan->compiled->root;

	for (uint32_t i = 0; i < ref->n; i++) {
		node = rule_node_child(node, ref->path[i]);
		if (node == NULL)
			return true;
		if (node->n_rules > 0)
			return false;
	}
	return false;
}

/* Converts the first `n` parts of a ref into the input or a base document. */
static bool
find_path(const struct indexer *ix, const struct ast_term *term, size_t n, struct ir_index_ref *ret)
{
	const struct ast_term *root = term->list.items[0];
	struct ir_index_ref ref = { .arg = -1 };
	struct value *path;

	if (root->kind != TERM_VAR || n > INDEX_PATH_MAX)
		return false;
	ref.data = str_eq_c(root->var, "data");
	if (!ref.data && !str_eq_c(root->var, "input") &&
	    (!find_var(ix, root->var, &ref) || ref.arg >= 0))
		return false;
	path = arena_array(ix->p->arena, ref.n + n, sizeof(*path));
	for (uint32_t i = 0; i < ref.n; i++)
		path[i] = ref.path[i];
	for (size_t i = 1; i < n; i++) {
		const struct ast_term *part = term->list.items[i];
		const struct value *known = part->kind == TERM_VAR ? find_constant(ix, part->var) :
								     NULL;

		if (part->kind != TERM_SCALAR && (known == NULL || value_is_collection(*known)))
			return false;
		path[ref.n++] = known != NULL ? *known : part->scalar;
	}
	ref.path = path;
	*ret = ref;
	return !ref.data || is_base(ix->p, &ref);
}

static bool
find_document(const struct indexer *ix, const struct ast_term *term, struct ir_index_ref *ret)
{
	if (term->kind == TERM_VAR)
		return find_var(ix, term->var, ret) && ret->arg < 0;
	return term->kind == TERM_REF && find_path(ix, term, term->list.n, ret);
}

/* Conditions */

/* Adds a condition. A more specific one replaces an "is defined" condition. */
static void
add(struct indexer *ix, struct ir_index_condition condition)
{
	bool affix = condition.test == IR_INDEX_PREFIX || condition.test == IR_INDEX_SUFFIX;

	for (size_t i = 0; i < ix->conditions.n; i++) {
		struct ir_index_condition *other = &ix->conditions.items[i];

		if (!same_ref(&other->ref, &condition.ref) || other->test != IR_INDEX_DEFINED)
			continue;
		if (condition.test == IR_INDEX_DEFINED ? str_eq(other->text, condition.text) :
							 !affix) {
			*other = condition;
			return;
		}
	}
	avec_push(ix->p->arena, &ix->conditions, condition);
}

/* Converts an array of scalars and variables to a pattern, with VALUE_UNDEF as
 * wildcard. */
static bool
array_pattern(const struct indexer *ix, const struct ast_term *term, struct value *ret)
{
	struct value *items = arena_array(ix->p->arena, term->list.n, sizeof(*items));

	for (size_t i = 0; i < term->list.n; i++) {
		const struct ast_term *item = term->list.items[i];

		if (item->kind != TERM_SCALAR && item->kind != TERM_VAR)
			return false;
		items[i] = item->kind == TERM_SCALAR ? item->scalar : VALUE_UNDEF;
	}
	*ret = value_array(items, term->list.n);
	return true;
}

/* Adds the condition that a document equals a constant, or records the variable
 * bound to it. */
static bool
add_equal(struct indexer *ix, struct ir_index_ref ref, const struct ast_term *term)
{
	struct ir_index_condition condition = { .ref = ref, .test = IR_INDEX_EQUAL };

	if (term->kind == TERM_VAR) {
		condition.test = IR_INDEX_DEFINED;
		condition.text = term->var;
	} else if (term->kind == TERM_SCALAR) {
		condition.value = term->scalar;
	} else if (term->kind != TERM_ARRAY || !array_pattern(ix, term, &condition.value)) {
		return false;
	}
	add(ix, condition);
	return true;
}

static void
record_constant(struct indexer *ix, struct str var, const struct ast_term *term)
{
	struct constant_var known = { .var = var };
	const struct value *other = term->kind == TERM_VAR ? find_constant(ix, term->var) : NULL;

	if (other != NULL)
		known.value = *other;
	else if (term->kind == TERM_VAR || !term_constant(ix->p, term, &known.value))
		return;
	avec_push(ix->p->arena, &ix->known, known);
}

static const struct ir_index_ref *
find_element(const struct indexer *ix, const struct ast_term *term)
{
	for (size_t i = ix->elements.n; term->kind == TERM_VAR && i > 0; i--)
		if (str_eq(ix->elements.items[i - 1].var, term->var))
			return &ix->elements.items[i - 1].ref;
	return NULL;
}

/* Records `x := input.list[_]`, or `y := x` for such an x. */
static void
record_element(struct indexer *ix, struct str var, const struct ast_term *term)
{
	const struct ir_index_ref *other = find_element(ix, term);
	struct element element = { .var = var };

	if (other != NULL)
		element.ref = *other;
	else if (term->kind != TERM_REF || term->list.n < 2 ||
	    term->list.items[term->list.n - 1]->kind != TERM_VAR ||
	    !find_path(ix, term, term->list.n - 1, &element.ref))
		return;
	avec_push(ix->p->arena, &ix->elements, element);
}

static bool
try_variable(struct indexer *ix, const struct ast_term *a, const struct ast_term *b)
{
	const struct ir_index_ref *collection;
	struct ir_index_ref ref;

	record_constant(ix, a->var, b);
	record_element(ix, a->var, b);
	if (find_var(ix, a->var, &ref))
		return add_equal(ix, ref, b);
	collection = find_element(ix, a);
	if (collection == NULL || b->kind != TERM_SCALAR)
		return false;
	add(ix,
	    (struct ir_index_condition){
		.ref = *collection, .test = IR_INDEX_MEMBER, .value = b->scalar });
	return true;
}

static bool
try_equal(struct indexer *ix, const struct ast_term *a, const struct ast_term *b)
{
	struct ir_index_ref ref;
	const struct value *known;

	if (a->kind == TERM_VAR)
		return try_variable(ix, a, b);
	if (a->kind != TERM_REF || !find_document(ix, a, &ref))
		return false;
	known = b->kind == TERM_VAR ? find_constant(ix, b->var) : NULL;
	if (known == NULL)
		return add_equal(ix, ref, b);
	add(ix, (struct ir_index_condition){ .ref = ref, .test = IR_INDEX_EQUAL, .value = *known });
	return true;
}

/* Adds a membership condition for `input.list[_] == "x"`. */
static bool
try_element(struct indexer *ix, const struct ast_term *a, const struct ast_term *b)
{
	struct ir_index_condition condition = { .test = IR_INDEX_MEMBER };
	const struct value *known = b->kind == TERM_VAR ? find_constant(ix, b->var) : NULL;

	if (a->kind != TERM_REF || a->list.n < 2 ||
	    a->list.items[a->list.n - 1]->kind == TERM_SCALAR ||
	    !find_path(ix, a, a->list.n - 1, &condition.ref))
		return false;
	if (known != NULL)
		condition.value = *known;
	else if (b->kind == TERM_SCALAR)
		condition.value = b->scalar;
	else
		return false;
	if (value_is_collection(condition.value))
		return false;
	add(ix, condition);
	return true;
}

/* Builtins */

/* Resolves an operand to a constant. Returns false if it is not one. */
static bool
operand_constant(const struct indexer *ix, const struct ast_term *term, struct value *ret)
{
	const struct value *known = term->kind == TERM_VAR ? find_constant(ix, term->var) : NULL;

	if (known != NULL)
		*ret = *known;
	return known != NULL || (term->kind != TERM_VAR && term_constant(ix->p, term, ret));
}

/* Adds one alternative condition per member of the collection. */
static void
add_each(struct indexer *ix, struct ir_index_ref ref, enum ir_index_test test,
    struct value collection)
{
	for (uint32_t i = 0; i < collection.len; i++)
		add(ix,
		    (struct ir_index_condition){ .ref = ref,
			.test = test,
			.value = collection.tag == VALUE_OBJECT ? collection.pairs[i].val :
								  collection.items[i] });
}

static void
add_member(struct indexer *ix, const struct ast_term *item, const struct ast_term *collection)
{
	struct ir_index_condition condition = { .test = IR_INDEX_MEMBER };
	struct ir_index_ref ref;
	struct value all;

	if (item->kind == TERM_VAR && find_var(ix, item->var, &ref)) {
		if (operand_constant(ix, collection, &all) && value_is_collection(all))
			add_each(ix, ref, IR_INDEX_EQUAL, all);
		return;
	}
	if (!operand_constant(ix, item, &condition.value) || value_is_collection(condition.value) ||
	    !find_document(ix, collection, &condition.ref))
		return;
	add(ix, condition);
}

static void
add_affix(struct indexer *ix, const struct ast_term *text, const struct ast_term *affix,
    enum ir_index_test test, bool any)
{
	struct ir_index_condition condition = { .test = test };
	struct value v;

	if (!find_document(ix, text, &condition.ref) || !operand_constant(ix, affix, &v))
		return;
	condition.value = v;
	if (v.tag == VALUE_STRING) {
		add(ix, condition);
		return;
	}
	if (!any || (v.tag != VALUE_ARRAY && v.tag != VALUE_SET))
		return;
	for (uint32_t i = 0; i < v.len; i++)
		if (v.items[i].tag != VALUE_STRING)
			return;
	add_each(ix, condition.ref, test, v);
}

bool
index_next_part(struct str text, struct str delimiters, size_t *at, struct str *ret)
{
	size_t from = *at, i = from;

	if (from > text.len)
		return false;
	while (i < text.len && memchr(delimiters.p, text.p[i], delimiters.len) == NULL)
		i++;
	*ret = str_from(text.p + from, i - from);
	*at = i + 1;
	return true;
}

/* Returns true if a glob segment has no wildcards or escapes. */
static bool
is_plain(struct str part)
{
	for (size_t i = 0; i < part.len; i++)
		if (strchr("[?{*\\", part.p[i]) != NULL)
			return false;
	return true;
}

/* Adds a glob.match condition if each segment is a literal or `*`. */
static void
add_glob(struct indexer *ix, const struct ast_list *call)
{
	struct ir_index_condition condition = { .test = IR_INDEX_GLOB };
	struct buf delimiters = { 0 };
	VEC(struct value) parts = { 0 };
	struct value pattern, list;
	struct str part;

	if (call->items[3]->kind != TERM_VAR ||
	    !find_var(ix, call->items[3]->var, &condition.ref) ||
	    !term_constant(ix->p, call->items[1], &pattern) ||
	    !term_constant(ix->p, call->items[2], &list) || pattern.tag != VALUE_STRING ||
	    list.tag != VALUE_ARRAY)
		return;
	for (uint32_t i = 0; i < list.len; i++)
		if (list.items[i].tag == VALUE_STRING)
			buf_add_str(&delimiters, value_str(list.items[i]));
	if (list.len == 0)
		buf_add_byte(&delimiters, '.');
	condition.text = buf_move(ix->p->arena, &delimiters);
	for (size_t at = 0; index_next_part(value_str(pattern), condition.text, &at, &part);) {
		if (!str_eq_c(part, "*") && !is_plain(part))
			return;
		avec_push(ix->p->arena, &parts,
		    str_eq_c(part, "*") ? VALUE_UNDEF : value_string(part));
	}
	condition.value = value_array(parts.items, parts.n);
	add(ix, condition);
}

static void
add_call(struct indexer *ix, struct str name, const struct ast_list *call)
{
	const struct ast_term *a = call->items[1], *b = call->items[2];

	if (str_eq_c(name, "eq") || str_eq_c(name, "equal")) {
		if (!try_element(ix, a, b) && !try_element(ix, b, a) && !try_equal(ix, a, b))
			(void)try_equal(ix, b, a);
	} else if (str_eq_c(name, "internal.member_2")) {
		add_member(ix, a, b);
	} else if (str_eq_c(name, "startswith")) {
		add_affix(ix, a, b, IR_INDEX_PREFIX, false);
	} else if (str_eq_c(name, "endswith")) {
		add_affix(ix, a, b, IR_INDEX_SUFFIX, false);
	} else if (str_eq_c(name, "strings.any_prefix_match")) {
		add_affix(ix, a, b, IR_INDEX_PREFIX, true);
	} else if (str_eq_c(name, "strings.any_suffix_match")) {
		add_affix(ix, a, b, IR_INDEX_SUFFIX, true);
	}
}

static void
add_expr(struct indexer *ix, const struct ast_expr *expr)
{
	struct ir_index_ref ref;
	struct str name;

	if (expr->negated || expr->n_with > 0)
		return;
	if (expr->kind == EXPR_TERM && expr->term->kind == TERM_REF &&
	    find_document(ix, expr->term, &ref))
		add(ix, (struct ir_index_condition){ .ref = ref });
	/* A call with an output operand is not a condition, since its result
	 * may be false. */
	if (expr->kind != EXPR_CALL || !term_dotted(ix->p, expr->call.items[0], &name))
		return;
	if (expr->call.n == 3)
		add_call(ix, name, &expr->call);
	else if (expr->call.n == 4 && str_eq_c(name, "glob.match"))
		add_glob(ix, &expr->call);
}

/* Rules */

/* Returns true if the body calls print(). Such a rule is never skipped. */
static bool
prints(struct planner *p, const struct ast_body *body)
{
	struct str name;

	for (size_t i = 0; i < body->n; i++)
		if (body->exprs[i]->kind == EXPR_CALL &&
		    term_dotted(p, body->exprs[i]->call.items[0], &name) &&
		    str_eq_c(name, "internal.print"))
			return true;
	return false;
}

/* Returns the length of the shortest prefix or suffix on the document, or SIZE_MAX. */
static size_t
shortest(const struct indexer *ix, const struct ir_index_ref *ref, enum ir_index_test test)
{
	size_t len = SIZE_MAX;

	for (size_t i = 0; i < ix->conditions.n; i++) {
		const struct ir_index_condition *c = &ix->conditions.items[i];

		if (c->test == test && same_ref(&c->ref, ref))
			len = MIN(len, value_str(c->value).len);
	}
	return len;
}

/* Returns true if the condition is dropped in favor of another on the same
 * document: a more specific one, or a longer affix at the other end. */
static bool
is_redundant(const struct indexer *ix, const struct ir_index_condition *condition)
{
	const struct ir_index_ref *ref = &condition->ref;
	bool suffix = condition->test == IR_INDEX_SUFFIX;
	size_t own, other;

	if (condition->test == IR_INDEX_DEFINED) {
		for (size_t i = 0; i < ix->conditions.n; i++)
			if (ix->conditions.items[i].test != IR_INDEX_DEFINED &&
			    same_ref(&ix->conditions.items[i].ref, ref))
				return true;
		return false;
	}
	if (condition->test != IR_INDEX_PREFIX && !suffix)
		return false;
	own = shortest(ix, ref, condition->test);
	other = shortest(ix, ref, suffix ? IR_INDEX_PREFIX : IR_INDEX_SUFFIX);
	return other != SIZE_MAX && (suffix ? own <= other : own < other);
}

/* Stores the remaining conditions, each linked to the first one on its document. */
static void
store_conditions(const struct indexer *ix, struct ir_index_rule *rule)
{
	struct ir_index_condition *list = arena_array(ix->p->arena, ix->conditions.n,
	    sizeof(*list));
	uint32_t n = 0;

	for (size_t i = 0; i < ix->conditions.n; i++) {
		if (is_redundant(ix, &ix->conditions.items[i]))
			continue;
		list[n] = ix->conditions.items[i];
		list[n].document = 0;
		while (!same_ref(&list[list[n].document].ref, &list[n].ref))
			list[n].document++;
		n++;
	}
	rule->conditions = list;
	rule->n_conditions = n;
}

/* Returns true for `p[x] := y` without `if`, which OPA treats as one member of
 * an object. */
static bool
is_member(const struct ast_rule *rule)
{
	return !rule->has_if && !rule->head.has_args && rule->head.ref->list.n == 2;
}

/* Indexes `rule`, which is `first` or one of its `else` branches. */
static void
index_rule(struct planner *p, const struct ast_rule *first, const struct ast_rule *rule,
    uint32_t group, struct ir_index_rule *ret)
{
	struct indexer ix = { .p = p, .rule = rule };

	for (size_t i = 0; i < rule->body.n && !prints(p, &rule->body); i++)
		add_expr(&ix, rule->body.exprs[i]);
	*ret = (struct ir_index_rule){ .rule = rule, .group = group };
	store_conditions(&ix, ret);
	ret->constant = rule->head.value != NULL && !is_member(first) &&
	    term_constant(p, rule->head.value, &ret->value);
}

static void
count_rules(const struct rule_node *node, bool below, size_t *n)
{
	for (size_t i = 0; i < node->n_rules; i++)
		for (const struct ast_rule *rule = node->rules[i]; rule != NULL;
		    rule = rule->else_rule)
			*n += !rule->is_default;
	for (size_t i = 0; below && i < node->n_children; i++)
		count_rules(node->children[i], true, n);
}

static void
index_node(struct planner *p, const struct rule_node *node, bool below, struct ir_index *index)
{
	for (size_t i = 0; i < node->n_rules; i++) {
		const struct ast_rule *rule = node->rules[i];

		if (rule->is_default)
			continue;
		for (; rule != NULL; rule = rule->else_rule)
			index_rule(p, node->rules[i], rule, index->n_groups,
			    &index->rules[index->n++]);
		index->n_groups++;
	}
	for (size_t i = 0; below && i < node->n_children; i++)
		index_node(p, node->children[i], true, index);
}

void
plan_index(struct planner *p, struct ir_func *func, const struct rule_node *node)
{
	struct ir_index *index = arena_zalloc(p->arena, sizeof(*index));
	bool below = func->kind == IR_PARTIAL || func->kind == IR_KEYED;
	size_t n = 0;

	count_rules(node, below && node_covers_subtree(node), &n);
	index->rules = arena_array(p->arena, n, sizeof(*index->rules));
	index->single = !below;
	index_node(p, node, below && node_covers_subtree(node), index);
	func->index = index;
}

uint32_t
index_of_rule(const struct ir_index *index, const struct ast_rule *rule)
{
	for (uint32_t i = 0; i < index->n; i++)
		if (index->rules[i].rule == rule)
			return i;
	return IR_INDEX_NONE;
}
