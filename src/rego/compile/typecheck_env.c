/* Type environments, and type inference for terms and refs. */
#include "rego/compile/typecheck.h"

#include "rego/syntax/parse.h"

struct type_node *
type_tree_new(struct arena *arena)
{
	struct type_node *tree = arena_zalloc(arena, sizeof(*tree));

	tree->is_top = true;
	return tree;
}

struct type_env *
type_env_new(struct typing *t, const struct type_env *next)
{
	struct type_env *env = arena_alloc(t->c->scratch, sizeof(*env));

	env->tree = env->vars = type_tree_new(t->c->scratch);
	env->next = next;
	return env;
}

/* Type trees */

/* Encodes a key as a child name, or returns false if the node cannot have that
 * key. A string is its own name. Other names are built in `text` and start with
 * a byte that is invalid in UTF-8. */
static inline bool
key_name(const struct type_node *node, const struct ast_term *key, struct buf *text,
    struct str *ret)
{
	if (node->is_top) {
		*ret = key->var;
		return key->kind == TERM_VAR;
	}
	if (key->kind == TERM_VAR) {
		buf_add_byte(text, '\xfe');
		buf_add_str(text, key->var);
	} else if (key->kind != TERM_SCALAR) {
		return false;
	} else if (key->scalar.tag == VALUE_STRING) {
		*ret = value_str(key->scalar);
		return true;
	} else {
		buf_add_byte(text, '\xff');
		value_to_rego(key->scalar, text);
	}
	*ret = buf_str(text);
	return true;
}

static __attribute__((noinline)) const struct var_entry *
find_by_encoded_name(const struct type_node *node, const struct ast_term *key)
{
	const struct var_entry *e = NULL;
	struct buf text = { 0 };
	struct str name;

	if (key_name(node, key, &text, &name))
		e = var_set_get(&node->children, name);
	buf_fini(&text);
	return e;
}

struct type_node *
type_node_child(const struct type_node *node, const struct ast_term *key)
{
	const struct var_entry *e;

	if (node->children.n == 0)
		return NULL;
	if (node->is_top)
		e = key->kind == TERM_VAR ? var_set_get(&node->children, key->var) : NULL;
	else if (key->kind == TERM_SCALAR && key->scalar.tag == VALUE_STRING)
		e = var_set_get(&node->children, value_str(key->scalar));
	else
		e = find_by_encoded_name(node, key);
	return e == NULL ? NULL : e->data;
}

/* Returns the child, creating it if needed, and invalidates the node's cached type. */
static struct type_node *
add_child(struct arena *arena, struct type_node *node, const struct ast_term *key)
{
	struct type_node *child;
	struct buf text = { 0 };
	struct var_entry *e;
	struct str name;

	node->extent = NULL;
	if (!key_name(node, key, &text, &name))
		return NULL;
	if (text.len > 0) {
		name.p = arena_strndup(arena, name.p, name.len);
		buf_fini(&text);
	}
	e = var_set_add(arena, &node->children, name);
	if (e->data != NULL)
		return e->data;
	/* Allocate from the side block, so that the child list can still grow
	 * in place. */
	e->data = child = arena_alloc_back(arena, sizeof(*child));
	*child = (struct type_node){ .key = key->kind == TERM_SCALAR ? key->scalar : VALUE_UNDEF };
	return child;
}

struct type_node *
type_node_make(struct arena *arena, struct type_node *node, const struct ast_list *path,
    size_t from, size_t to)
{
	for (size_t i = from; i < to && node != NULL; i++)
		node = add_child(arena, node, path->items[i]);
	return node;
}

void
type_node_put(struct arena *arena, struct type_node *node, const struct ast_list *path, size_t n,
    const struct type *type)
{
	node = type_node_make(arena, node, path, 0, n);
	if (node != NULL)
		node->type = type;
}

void
type_env_put_var(struct typing *t, const struct type_env *env, const struct ast_term *var,
    const struct type *type)
{
	add_child(t->c->scratch, env->vars, var)->type = type;
}

static const struct type *
open_object(struct typing *t, const struct type *key, const struct type *val)
{
	return type_object_open(t->arena, NULL, 0, key, val);
}

/* Widens an object type so that the path of `n` keys leads to `type`. */
static const struct type *
widen_object(struct typing *t, const struct type *object, const struct value *keys, size_t n,
    const struct type *type)
{
	const struct type *key = type_of_value(t->arena, keys[0]);
	struct type_prop *props;
	size_t n_props = object == NULL ? 0 : object->object.n;

	if (n > 1)
		type = widen_object(t, NULL, keys + 1, n - 1, type);
	if (object != NULL && object->object.open) {
		key = type_or(t->arena, object->object.key, key);
		type = type_or(t->arena, object->object.val, type);
	}
	props = n_props == 0 ?
	    NULL :
	    arena_memdup(t->arena, object->object.props, n_props * sizeof(*props));
	return type_object_open(t->arena, props, n_props, key, type);
}

/* Merges two types, combining objects that have only dynamic properties. */
static const struct type *merge(struct typing *t, const struct type *a, const struct type *b);

static bool
has_no_props(const struct type *t)
{
	return t->kind == TYPE_OBJECT && t->object.n == 0;
}

static const struct type *
merge_objects(struct typing *t, const struct type *a, const struct type *b)
{
	if (!a->object.open)
		return b;
	if (!b->object.open)
		return a;
	return open_object(t, type_or(t->arena, a->object.key, b->object.key),
	    merge(t, a->object.val, b->object.val));
}

/* Merges an object type into the matching member of a union. Returns NULL if
 * there is none. */
static const struct type *
merge_into_union(struct typing *t, const struct type *object, const struct type *all)
{
	const struct type *merged = NULL;
	bool done = false;

	for (size_t i = 0; i < all->members.n; i++) {
		const struct type *member = all->members.items[i];

		if (!done && has_no_props(member) && member->object.open) {
			member = open_object(t,
			    type_or(t->arena, member->object.key, object->object.key),
			    type_or(t->arena, member->object.val, object->object.val));
			done = true;
		}
		merged = type_or(t->arena, merged, member);
	}
	return done ? merged : NULL;
}

static const struct type *
merge(struct typing *t, const struct type *a, const struct type *b)
{
	const struct type *merged = NULL;

	if (a == NULL || b == NULL)
		return a == NULL ? b : a;
	a = type_unwrap(a);
	b = type_unwrap(b);
	if (a->kind == TYPE_UNION && b->kind != TYPE_UNION)
		return merge(t, b, a);
	if (has_no_props(a) && has_no_props(b))
		return merge_objects(t, a, b);
	if (a->kind == TYPE_SET && b->kind == TYPE_SET)
		return type_set(t->arena, type_or(t->arena, a->of, b->of));
	if (has_no_props(a) && a->object.open && b->kind == TYPE_UNION)
		merged = merge_into_union(t, a, b);
	return merged != NULL ? merged : type_or(t->arena, a, b);
}

static bool
path_keys(struct typing *t, const struct ast_list *path, size_t from, size_t n, struct value **ret)
{
	struct value *keys = arena_array(t->arena, n, sizeof(*keys));

	for (size_t i = from; i < n; i++) {
		if (path->items[i]->kind != TERM_SCALAR)
			return false;
		keys[i - from] = path->items[i]->scalar;
	}
	*ret = keys;
	return true;
}

/* Merges the types of a node's descendants into the object type at `top`. */
static void
absorb(struct typing *t, struct type_node *top, const struct type_node *node, struct value *keys,
    size_t n)
{
	for (size_t i = 0; i < node->children.n && n < COMPILE_PATH_MAX; i++) {
		const struct type_node *child = node->children.entries[i].data;
		const struct type *object = type_unwrap(top->type);

		if (object->kind != TYPE_OBJECT)
			return; /* The type was widened to bound its size. */
		keys[n] = child->key;
		if (child->type == NULL)
			absorb(t, top, child, keys, n + 1);
		else
			top->type = widen_object(t, object, keys, n + 1, child->type);
	}
}

void
type_node_insert(struct typing *t, struct type_node *node, const struct ast_list *path, size_t n,
    const struct type *type)
{
	struct value *keys;

	for (size_t i = 0; i < n; i++) {
		const struct type *object;

		node = add_child(t->rules_arena, node, path->items[i]);
		if (node == NULL)
			return;
		object = type_unwrap(node->type);
		if (i + 1 < n && object != NULL && object->kind == TYPE_OBJECT &&
		    path_keys(t, path, i + 1, n, &keys))
			node->type = widen_object(t, object, keys, n - i - 1, type);
	}
	node->type = merge(t, node->type, type);
	type = type_unwrap(type);
	if (type != NULL && type->kind == TYPE_OBJECT && node->children.n > 0 &&
	    node->type->kind == TYPE_OBJECT) {
		keys = arena_array(t->arena, COMPILE_PATH_MAX, sizeof(*keys));
		absorb(t, node, node, keys, 0);
	}
}

const struct type *
type_node_extent(struct typing *t, struct type_node *node)
{
	const struct type *extent;
	struct type_prop *props;
	size_t n = 0;

	if (node->type != NULL)
		return node->type;
	if (node->extent != NULL)
		return node->extent;
	props = arena_array(t->arena, node->children.n, sizeof(*props));
	for (size_t i = 0; i < node->children.n; i++) {
		struct type_node *child = node->children.entries[i].data;

		if (!value_defined(child->key) || child->key.tag == VALUE_NULL)
			continue;
		props[n].key = child->key;
		props[n++].type = type_node_extent(t, child);
	}
	extent = type_object_open(t->arena, props, n, &type_string, &type_any);
	if (!t->c->is_query) /* Queries share the tree across threads. */
		node->extent = extent;
	return extent;
}

/* The longest rule path bounds the recursion. */
static void
keep_types(struct arena *arena, struct map *copies, struct type_node *node)
{
	node->type = type_copy(arena, copies, node->type);
	node->extent = NULL;
	VAR_SET_EACH (e, &node->children)
		keep_types(arena, copies, e->data);
}

void
type_tree_persist(struct arena *arena, struct type_node *tree)
{
	struct map copies = { 0 };

	keep_types(arena, &copies, tree);
	map_fini(&copies);
}

/* Types of terms */

bool
type_key_from_term(struct typing *t, const struct ast_term *term, struct value *ret)
{
	struct value v;

	if (term->kind == TERM_SCALAR) {
		*ret = term->scalar;
		return true;
	}
	if (!term_is_constant(term) || term_to_value(t->arena, term, &v) != OK)
		return false;
	*ret = value_to_json_value(t->arena, v);
	return true;
}

static const struct type *
type_of_comp(struct typing *t, const struct type_env *env, const struct ast_term *term)
{
	const struct ast_comp *comp = term->comp;
	struct type_errors errors = { 0 };
	const struct type *val;

	env = typing_body(t, env, &comp->body, &errors);
	if (errors.list.n > 0)
		return NULL;
	val = type_of_term(t, env, comp->term);
	if (term->kind == TERM_OBJECT_COMP)
		return open_object(t, type_of_term(t, env, comp->key), val);
	return term->kind == TERM_SET_COMP ? type_set(t->arena, val) :
					     type_array(t->arena, NULL, 0, val);
}

/* Returns true if a non-constant key sorts after `than` in OPA's order. */
static bool
is_later(const struct ast_term *key, const struct ast_term *than)
{
	if (than == NULL)
		return true;
	if (key->kind == TERM_VAR && than->kind == TERM_VAR)
		return str_cmp(key->var, than->var) > 0;
	return than->kind == TERM_VAR;
}

static const struct type *
type_of_object(struct typing *t, const struct type_env *env, const struct ast_term *term)
{
	struct type_prop *props = arena_array(t->arena, term->object.n, sizeof(*props));
	const struct ast_pair *other = NULL;
	size_t n = 0;

	for (size_t i = 0; i < term->object.n; i++) {
		const struct ast_pair *pair = &term->object.pairs[i];

		if (type_key_from_term(t, pair->key, &props[n].key))
			props[n++].type = type_of_term(t, env, pair->val);
		else if (is_later(pair->key, other ? other->key : NULL))
			other = pair;
	}
	if (other == NULL)
		return type_object(t->arena, props, n);
	return type_object_open(t->arena, props, n, type_of_term(t, env, other->key),
	    type_of_term(t, env, other->val));
}

static const struct type *
type_of_list(struct typing *t, const struct type_env *env, const struct ast_term *term)
{
	const struct type **items, *of = NULL;

	if (term->kind == TERM_SET) {
		for (size_t i = 0; i < term->list.n; i++)
			of = type_or(t->arena, of, type_of_term(t, env, term->list.items[i]));
		return type_set(t->arena, of);
	}
	items = arena_array(t->arena, term->list.n, sizeof(*items));
	for (size_t i = 0; i < term->list.n; i++)
		items[i] = type_of_term(t, env, term->list.items[i]);
	return type_array(t->arena, items, term->list.n, NULL);
}

const struct type *
type_of_term(struct typing *t, const struct type_env *env, const struct ast_term *term)
{
	switch (term->kind) {
	case TERM_SCALAR:
		return type_of_value(t->arena, term->scalar);
	case TERM_TEMPLATE:
		return &type_string;
	case TERM_ARRAY:
	case TERM_SET:
		return type_of_list(t, env, term);
	case TERM_OBJECT:
		return type_of_object(t, env, term);
	case TERM_ARRAY_COMP:
	case TERM_SET_COMP:
	case TERM_OBJECT_COMP:
		return type_of_comp(t, env, term);
	case TERM_REF:
		return type_of_ref(t, env, &term->list, term->list.n);
	case TERM_VAR:
		for (; env != NULL; env = env->next) {
			const struct type_node *node = type_node_child(env->tree, term);

			if (node != NULL)
				return node->type;
		}
		return NULL;
	case TERM_CALL:
		break;
	}
	return NULL;
}

/* Types of refs */

static const struct type *
builtin_type(struct typing *t, const struct ast_list *ref, size_t n)
{
	struct ast_term operator = ast_ref_from_list(*ref);
	const struct builtin *builtin;
	struct var_entry *known;

	operator.list.n = n;
	builtin = compile_builtin(t->c, &operator);
	if (builtin == NULL)
		return NULL;
	known = var_set_add(t->arena, &t->builtins, str_from_c(builtin->name));
	if (known->data == NULL)
		known->data = (void *)typing_builtin_type(t, builtin);
	return known->data;
}

/* Returns the type that parts `i` to `n` - 1 of a ref select from `type`. */
static const struct type *
select_parts(struct typing *t, const struct type *type, const struct ast_list *ref, size_t i,
    size_t n)
{
	for (; i < n && type != NULL; i++) {
		struct value key;

		if (ref->items[i]->kind != TERM_SCALAR) {
			if (type_is_empty(type))
				return &type_any;
			type = ast_is_comp(ref->items[i]) ? NULL : type_values(t->arena, type);
		} else {
			(void)type_key_from_term(t, ref->items[i], &key);
			type = type_select(t->arena, type, key);
		}
	}
	return type;
}

/* Looks up a ref below `node`. Returns false if this environment does not have it. */
static bool
find_ref(struct typing *t, struct type_node *node, const struct ast_list *ref, size_t n,
    const struct type **ret)
{
	size_t i = 1;

	for (; i < n; i++) {
		struct type_node *child = type_node_child(node, ref->items[i]);

		if (child != NULL && (node->type != NULL || term_is_constant(ref->items[i]))) {
			node = child;
			continue;
		}
		if (node->type != NULL || !term_is_constant(ref->items[i])) {
			*ret = select_parts(t, type_node_extent(t, node), ref, i, n);
			return true;
		}
		return false;
	}
	*ret = type_node_extent(t, node);
	return true;
}

const struct type *
type_of_ref(struct typing *t, const struct type_env *env, const struct ast_list *ref, size_t n)
{
	const struct ast_term *head = ref->items[0];
	const struct type *type;

	for (; env != NULL; env = env->next) {
		struct type_node *node = type_node_child(env->tree, head);

		if (node != NULL && find_ref(t, node, ref, n, &type))
			return type;
	}
	if (head->kind != TERM_VAR)
		return NULL;
	if (str_eq(head->var, STR("input")) && t->input != NULL)
		return select_parts(t, t->input, ref, 1, n);
	return var_is_root(head->var) ? &type_any : builtin_type(t, ref, n);
}
