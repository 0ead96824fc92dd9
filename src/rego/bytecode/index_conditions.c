/* Extracts index conditions from the leading statements of a block, up to the
 * first that can raise an error or have a side effect. */
#include "rego/bytecode/index_conditions.h"

enum { GLOB_MAX = 200 }; /* Bytes of a pattern. */

void
index_name_path(const struct ir_func *func, const struct ir_stmt *path, struct buf *out)
{
	buf_clear(out);
	buf_add_byte(out, path->op == IR_INPUT ? 'i' : 'd');
	for (unsigned i = 0; i < path->n_args; i++) {
		buf_add_byte(out, '\n');
		value_to_rego(func->constants[~path->args[i]], out);
	}
}

/* Returns the document for a path, creating it and setting `*ret_new` on first use. */
static const struct document *
get_document(struct reader *r, const struct ir_stmt *path, bool *ret_new)
{
	struct buf name = { 0 };
	struct document *document;

	index_name_path(r->func, path, &name);
	document = map_get(&r->paths, buf_str(&name));
	*ret_new = document == NULL;
	if (document == NULL) {
		document = arena_zalloc(r->arena, sizeof(*document));
		document->id = r->func->n_args + (uint32_t)r->paths.n;
		document->path = arena_memdup(r->arena, path, sizeof(*path));
		map_put(&r->paths, str_from(arena_strndup(r->arena, name.data, name.len), name.len),
		    document);
	}
	buf_fini(&name);
	return document;
}

/* Records a key that the block requires, preferring one that no earlier block
 * uses, as it is the most selective. */
static void
need_key(struct reader *r, const struct ir_stmt *path)
{
	struct ir_stmt above = *path;
	struct condition condition = { .block = r->block, .test = INDEX_EQUAL };
	bool is_new, ignored;

	if (path->op != IR_INPUT || path->n_args == 0)
		return;
	condition.value = r->func->constants[~path->args[--above.n_args]];
	if (condition.value.tag != VALUE_STRING)
		return;
	(void)get_document(r, path, &is_new);
	condition.document = get_document(r, &above, &ignored)->id;
	if (r->conditions.n == 0 || vec_last(&r->conditions).block != r->block)
		vec_push(&r->conditions, condition);
	else if (is_new)
		vec_last(&r->conditions) = condition;
}

static void
track_path(struct reader *r, const struct ir_stmt *path)
{
	bool ignored;

	if (r->by_keys) {
		need_key(r, path);
	} else if (r->n_held < HELD_MAX) {
		r->held[r->n_held].local = path->target;
		r->held[r->n_held++].document = get_document(r, path, &ignored)->id;
	}
}

static bool
find_document(const struct reader *r, ir_operand operand, uint32_t *ret)
{
	*ret = (uint32_t)operand;
	if (ir_is_constant(operand) || *ret < r->func->n_args)
		return !ir_is_constant(operand);
	for (unsigned i = 0; i < r->n_held; i++) {
		if (r->held[i].local == operand) {
			*ret = r->held[i].document;
			return true;
		}
	}
	return false;
}

static void
add(struct reader *r, ir_operand operand, enum index_test test, struct value value)
{
	uint32_t document;

	if (!r->by_keys && find_document(r, operand, &document))
		vec_push(&r->conditions, ((struct condition){ document, r->block, test, value }));
}

/* Adds a comparison with a constant on either side. */
static void
add_order(struct reader *r, ir_operand a, ir_operand b, enum index_test test)
{
	static const enum index_test mirrored[] = {
		[INDEX_EQUAL] = INDEX_EQUAL,
		[INDEX_ABOVE] = INDEX_BELOW,
		[INDEX_FROM] = INDEX_UP_TO,
		[INDEX_BELOW] = INDEX_ABOVE,
		[INDEX_UP_TO] = INDEX_FROM,
	};

	if (ir_is_constant(b))
		add(r, a, test, r->func->constants[~b]);
	else if (ir_is_constant(a))
		add(r, b, mirrored[test], r->func->constants[~a]);
}

static void
add_members(struct reader *r, ir_operand operand, struct value in)
{
	for (uint32_t i = 0; value_is_collection(in) && i < in.len; i++)
		add(r, operand, INDEX_EQUAL,
		    in.tag == VALUE_OBJECT ? in.pairs[i].val : in.items[i]);
}

/* Returns true if each delimiter is a single byte. */
static bool
are_single_bytes(struct value delimiters)
{
	for (uint32_t i = 0; delimiters.tag == VALUE_ARRAY && i < delimiters.len; i++)
		if (delimiters.items[i].tag != VALUE_STRING || delimiters.items[i].len != 1)
			return false;
	return delimiters.tag == VALUE_ARRAY || delimiters.tag == VALUE_NULL;
}

/* Adds the literal prefix of a glob pattern as a condition, or else its suffix. */
static void
add_glob(struct reader *r, ir_operand operand, struct value pattern, struct value delimiters)
{
	struct str text = value_str(pattern);
	size_t begin = 0, end = 0;

	if (pattern.tag != VALUE_STRING || text.len > GLOB_MAX || !are_single_bytes(delimiters))
		return;
	for (size_t i = 0; i < text.len; i++)
		if (strchr("[]{}\\!,", text.p[i]) != NULL)
			return; /* The pattern might be invalid. */
	while (begin < text.len && strchr("*?", text.p[begin]) == NULL)
		begin++;
	while (end < text.len && strchr("*?", text.p[text.len - 1 - end]) == NULL)
		end++;
	if (begin > 0)
		add(r, operand, INDEX_PREFIX, value_string(str_from(text.p, begin)));
	else if (end > 0)
		add(r, operand, INDEX_ENDS, value_string(str_from(text.p + text.len - end, end)));
}

/* Adds the condition of a builtin call whose result is `tested`. Returns false
 * if the call can raise an error, so that later statements must not be indexed. */
static bool
read_builtin(struct reader *r, const struct ir_stmt *stmt, bool tested)
{
	static const struct {
		const char *name;
		enum index_test test;
	} orders[] = { { "gt", INDEX_ABOVE }, { "gte", INDEX_FROM }, { "lt", INDEX_BELOW },
		{ "lte", INDEX_UP_TO }, { "equal", INDEX_EQUAL } };
	const struct value *constants = r->func->constants;
	const char *name = stmt->builtin->name;
	const ir_operand *args = stmt->args;

	for (size_t i = 0; i < ARRAY_LEN(orders); i++) {
		if (strcmp(name, orders[i].name) != 0)
			continue;
		if (tested)
			add_order(r, args[0], args[1], orders[i].test);
		return true;
	}
	if (strcmp(name, "neq") == 0)
		return true;
	if (strcmp(name, "internal.member_2") == 0) {
		if (tested && ir_is_constant(args[1]))
			add_members(r, args[0], constants[~args[1]]);
		return true;
	}
	if (!tested || stmt->n_args < 2 || !ir_is_constant(args[1]))
		return false;
	if (strcmp(name, "startswith") == 0 && constants[~args[1]].tag == VALUE_STRING)
		add(r, args[0], INDEX_PREFIX, constants[~args[1]]);
	else if (strcmp(name, "endswith") == 0 && constants[~args[1]].tag == VALUE_STRING)
		add(r, args[0], INDEX_ENDS, constants[~args[1]]);
	else if (strcmp(name, "glob.match") == 0 && ir_is_constant(args[0]))
		add_glob(r, args[2], constants[~args[0]], constants[~args[1]]);
	return false;
}

void
conditions_read(struct reader *r, const struct ir_block *block)
{
	r->n_held = 0;
	for (uint32_t i = 0; i < block->n; i++) {
		const struct ir_stmt *stmt = &block->stmts[i], *next = stmt + 1;

		switch ((enum ir_op)stmt->op) {
		case IR_INPUT:
		case IR_DATA:
			track_path(r, stmt);
			break;
		case IR_EQUAL:
			add_order(r, stmt->a, stmt->b, INDEX_EQUAL);
			break;
		case IR_DOT:
		case IR_NOT_FALSE:
		case IR_IS_NAME:
			break;
		case IR_CALL_BUILTIN:
			if (!read_builtin(r, stmt,
				i + 1 < block->n && next->op == IR_NOT_FALSE &&
				    next->a == stmt->target))
				return;
			break;
		default:
			return;
		}
	}
}
