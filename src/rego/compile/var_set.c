/* Variable sets (a linear array with a Bloom filter that grows into an
 * open-addressing hash table), variable collection and fresh names. */
#include "rego/compile/var_set.h"

#include <assert.h>
#include <limits.h>
#include <stdlib.h>

#include "rego/compile/compile.h"

enum { VARS_FIRST = 4, VARS_HASH_FROM = 32, VARS_SLOTS_FIRST = 128 };

/* Hashes a few bytes near the end of a name, where generated names differ. Used
 * for small sets only. */
static inline uint32_t
quick_hash(struct str var)
{
	uint32_t word;

	if (var.len >= 6)
		memcpy(&word, var.p + var.len - 6, sizeof(word));
	else if (var.len > 0)
		word = (uint32_t)(unsigned char)var.p[0] << 24 |
		    (uint32_t)(unsigned char)var.p[var.len / 2] << 16 |
		    (uint32_t)(unsigned char)var.p[var.len - 1] << 8;
	else
		word = 0;
	return word + (uint32_t)var.len;
}

static inline uint64_t
filter_bit(uint32_t hash)
{
	const uint32_t golden = 0x9e3779b1; /* Fibonacci hashing. */

	return (uint64_t)1 << (hash * golden >> 26);
}

/* Compares bytes inline, because names are too short to justify calling memcmp(). */
static ALWAYS_INLINE bool
same_bytes(const char *a, const char *b, size_t len)
{
	enum { WORD = 4 };

	if (len < WORD)
		return len == 0 ||
		    (a[0] == b[0] && a[len / 2] == b[len / 2] && a[len - 1] == b[len - 1]);
	for (size_t at = 0; at < len - WORD; at += WORD)
		if (memcmp(a + at, b + at, WORD) != 0)
			return false;
	return memcmp(a + len - WORD, b + len - WORD, WORD) == 0;
}

static ALWAYS_INLINE bool
entry_matches(const struct var_entry *e, struct str var, uint32_t hash)
{
	return e->hash == hash && e->var.len == var.len &&
	    (e->var.p == var.p || same_bytes(e->var.p, var.p, var.len));
}

/* Returns the slot that holds the name, or the free slot where it belongs. */
static uint32_t *
find_slot(const struct var_set *set, struct str var, uint32_t hash)
{
	uint32_t mask = set->n_slots - 1, at = hash & mask;

	while (set->slots[at] != 0 && !entry_matches(&set->entries[set->slots[at] - 1], var, hash))
		at = (at + 1) & mask;
	return &set->slots[at];
}

/* Grows the hash table. Large sets use a hash that resists deliberate collisions. */
static void
rehash(struct arena *arena, struct var_set *set)
{
	bool first = set->n_slots == 0;

	set->n_slots = first ? VARS_SLOTS_FIRST : set->n_slots * 2;
	set->slots = arena_zalloc(arena, set->n_slots * sizeof(*set->slots));
	for (uint32_t i = 0; i < set->n; i++) {
		struct var_entry *e = &set->entries[i];

		if (first)
			e->hash = (uint32_t)hash_bytes(e->var.p, e->var.len);
		*find_slot(set, e->var, e->hash) = i + 1;
	}
}

/* Searches a small set. Like find_in_large(), it also finds removed entries. */
static ALWAYS_INLINE struct var_entry *
find_in_small(const struct var_set *set, struct str var, uint32_t hash)
{
	if ((set->filter & filter_bit(hash)) == 0)
		return NULL;
	/* Search backwards, since most lookups are for recent entries. */
	for (uint32_t at = set->n; at-- > 0;)
		if (entry_matches(&set->entries[at], var, hash))
			return &set->entries[at];
	return NULL;
}

static __attribute__((noinline)) struct var_entry *
find_in_large(const struct var_set *set, struct str var, uint32_t *ret_hash)
{
	uint32_t at;

	*ret_hash = (uint32_t)hash_bytes(var.p, var.len);
	at = *find_slot(set, var, *ret_hash);
	return at == 0 ? NULL : &set->entries[at - 1];
}

struct var_entry *
var_set_get(const struct var_set *set, struct str var)
{
	struct var_entry *e;
	uint32_t hash;

	if (set->n_live == 0)
		return NULL;
	e = set->n_slots == 0 ? find_in_small(set, var, quick_hash(var)) :
				find_in_large(set, var, &hash);
	return e != NULL && e->live ? e : NULL;
}

static void
grow(struct arena *arena, struct var_set *set)
{
	size_t cap = set->cap;

	assert(cap < UINT32_MAX / 4);
	set->entries = avec_grow(arena, set->entries, &cap, sizeof(*set->entries));
	set->cap = (uint32_t)cap;
}

static __attribute__((noinline)) struct var_entry *
add_slow_path(struct arena *arena, struct var_set *set, struct str var)
{
	uint32_t hash = quick_hash(var);
	struct var_entry *e = set->n_slots == 0 ? find_in_small(set, var, hash) :
						  find_in_large(set, var, &hash);
	bool is_new = e == NULL;

	if (!is_new && e->live)
		return e;
	if (is_new && set->n == set->cap)
		grow(arena, set);
	if (is_new)
		e = &set->entries[set->n++];
	*e = (struct var_entry){ .var = var, .hash = hash, .live = true };
	set->n_live++;
	if (set->n > MAX(set->n_slots / 2, (uint32_t)VARS_HASH_FROM))
		rehash(arena, set);
	else if (set->n_slots == 0)
		set->filter |= filter_bit(hash);
	else if (is_new)
		*find_slot(set, var, hash) = set->n;
	return e;
}

/* The fast path handles a small set whose filter shows that the name is new. */
struct var_entry *
var_set_add(struct arena *arena, struct var_set *set, struct str var)
{
	uint32_t hash = quick_hash(var);
	struct var_entry *e;

	if (set->cap == 0) {
		set->cap = VARS_FIRST;
		set->entries = arena_array(arena, VARS_FIRST, sizeof(*e));
	}
	if (set->n >= MIN(set->cap, (uint32_t)VARS_HASH_FROM) ||
	    (set->filter & filter_bit(hash)) != 0)
		return add_slow_path(arena, set, var);
	set->filter |= filter_bit(hash);
	set->n_live++;
	e = &set->entries[set->n++];
	*e = (struct var_entry){ .var = var, .hash = hash, .live = true };
	return e;
}

void
var_set_remove(struct var_set *set, struct str var)
{
	struct var_entry *e = var_set_get(set, var);

	if (e != NULL) {
		e->live = false;
		set->n_live--;
	}
}

void
var_set_add_all(struct arena *arena, struct var_set *set, const struct var_set *from)
{
	VAR_SET_EACH (e, from) {
		struct var_entry *own = var_set_add(arena, set, e->var);

		if (own->loc == NULL)
			own->loc = e->loc;
	}
}

struct var_set
var_set_copy(struct arena *arena, const struct var_set *from)
{
	struct var_set copy = *from;

	copy.entries = arena_array(arena, from->cap, sizeof(*copy.entries));
	if (from->n > 0)
		memcpy(copy.entries, from->entries, from->n * sizeof(*copy.entries));
	if (from->n_slots > 0)
		copy.slots = arena_memdup(arena, from->slots, from->n_slots * sizeof(*copy.slots));
	return copy;
}

static int
by_name(const void *a, const void *b)
{
	return str_cmp(*(const struct str *)a, *(const struct str *)b);
}

const struct str *
var_set_sorted(struct arena *arena, const struct var_set *set)
{
	struct str *names = arena_array(arena, set->n_live, sizeof(*names));
	size_t n = 0;

	VAR_SET_EACH (e, set)
		names[n++] = e->var;
	if (n > 1)
		qsort(names, n, sizeof(*names), by_name);
	return names;
}

bool
var_set_is_subset(const struct var_set *a, const struct var_set *b)
{
	VAR_SET_EACH (e, a) {
		if (!var_set_has(b, e->var))
			return false;
	}
	return true;
}

bool
var_set_eq(const struct var_set *a, const struct var_set *b)
{
	return a->n_live == b->n_live && var_set_is_subset(a, b);
}

/* Collecting variables */

struct collect {
	struct arena *arena;
	struct var_set *set;
	unsigned skip;
};

/* Collection is the most frequent AST walk, so it avoids the visitor's callbacks. */
static void collect_inside(const struct collect *c, const struct ast_term *term);
static void collect_expr(const struct collect *c, const struct ast_expr *expr);

static inline void
collect_term(const struct collect *c, const struct ast_term *term)
{
	if (term->kind == TERM_VAR) {
		struct var_entry *e = var_set_add(c->arena, c->set, term->var);

		if (e->loc == NULL)
			e->loc = term->loc;
	} else if (!ast_is_constant(term)) {
		collect_inside(c, term);
	}
}

static void
collect_list(const struct collect *c, const struct ast_list *list, size_t from)
{
	for (size_t i = from; i < list->n; i++)
		collect_term(c, list->items[i]);
}

static void
collect_body(const struct collect *c, const struct ast_body *body)
{
	for (size_t i = 0; i < body->n; i++)
		collect_expr(c, body->exprs[i]);
}

static void
collect_call(const struct collect *c, const struct ast_list *call)
{
	const struct ast_term *operator = call->items[0];

	if ((c->skip & VARS_SKIP_CALL_HEAD) && operator->kind == TERM_REF)
		collect_list(c, &operator->list, 1);
	else
		collect_term(c, operator);
	collect_list(c, call, 1);
}

static void
collect_inside(const struct collect *c, const struct ast_term *term)
{
	switch (term->kind) {
	case TERM_REF:
		collect_list(c, &term->list, (c->skip & VARS_SKIP_REF_HEAD) != 0);
		break;
	case TERM_CALL:
		collect_call(c, &term->list);
		break;
	case TERM_OBJECT:
		for (size_t i = 0; i < term->object.n; i++) {
			if (!(c->skip & VARS_SKIP_OBJECT_KEYS))
				collect_term(c, term->object.pairs[i].key);
			collect_term(c, term->object.pairs[i].val);
		}
		break;
	case TERM_SET:
	case TERM_ARRAY:
		if (term->kind == TERM_ARRAY || !(c->skip & VARS_SKIP_SETS))
			collect_list(c, &term->list, 0);
		break;
	case TERM_ARRAY_COMP:
	case TERM_SET_COMP:
	case TERM_OBJECT_COMP:
		if (c->skip & VARS_SKIP_CLOSURES)
			break;
		if (term->comp->key != NULL)
			collect_term(c, term->comp->key);
		collect_term(c, term->comp->term);
		collect_body(c, &term->comp->body);
		break;
	case TERM_TEMPLATE:
		if (!(c->skip & VARS_SKIP_CLOSURES))
			collect_body(c, &term->parts);
		break;
	case TERM_SCALAR:
	case TERM_VAR:
		break;
	}
}

/* Returns true if the variable is one side of an `=` or the output of a hoisted
 * call. */
static bool
binds_directly(const struct ast_expr *expr, struct str var)
{
	const struct ast_list *call = &expr->call;

	if (expr->kind != EXPR_CALL || call->n < 2)
		return false;
	for (size_t i = 1; i < call->n; i++) {
		const struct ast_term *operand = call->items[i];
		const struct ast_list *operator = &call->items[0]->list;
		bool eq = call->items[0]->kind == TERM_REF && operator->n == 1 &&
		    operator->items[0]->kind == TERM_VAR &&
		    str_eq(operator->items[0]->var, STR("eq"));

		if (operand->kind == TERM_VAR && str_eq(operand->var, var) &&
		    (eq || (expr->generated && i + 1 == call->n)))
			return true;
	}
	return false;
}

/* Collects the variables of a `not` without braces, except those that one of
 * its expressions binds for another. */
static void
collect_implicit_not(const struct collect *c, const struct ast_body *body)
{
	struct var_set all = { 0 };

	vars_collect_body(c->arena, &all, VARS_SAFETY, body);
	VAR_SET_EACH (e, &all) {
		size_t occurrences = 0;
		bool bound = false;

		for (size_t i = 0; i < body->n; i++) {
			struct var_set one = { 0 };

			vars_collect_expr(c->arena, &one, VARS_SAFETY, body->exprs[i]);
			occurrences += var_set_has(&one, e->var);
			bound |= binds_directly(body->exprs[i], e->var);
		}
		if (body->n == 1 || !bound || occurrences == 1)
			(void)var_set_add(c->arena, c->set, e->var);
	}
}

/* Collects from the operands of `not`, `and` and `or` that have no braces. */
static void
collect_promoted(const struct collect *c, const struct ast_expr *expr)
{
	if (!expr->from_logic) {
		if (!expr->explicit_body)
			collect_implicit_not(c, &expr->body);
		return;
	}
	for (size_t i = 0; i < expr->body.n; i++)
		collect_promoted(c, expr->body.exprs[i]);
}

/* Collects from a `with` modifier. Both sides can name functions, which are not
 * variables. */
static void
collect_with(const struct collect *c, const struct ast_with *with)
{
	bool heads = !(c->skip & VARS_SKIP_CALL_HEAD);

	if (heads)
		collect_term(c, with->target);
	else if (with->target->kind == TERM_REF)
		collect_list(c, &with->target->list, 1);
	if (heads || with->value->kind != TERM_REF)
		collect_term(c, with->value);
	else
		collect_list(c, &with->value->list, 1);
}

static void
collect_expr(const struct collect *c, const struct ast_expr *expr)
{
	bool closures = !(c->skip & VARS_SKIP_CLOSURES);

	switch (expr->kind) {
	case EXPR_TERM:
		collect_term(c, expr->term);
		break;
	case EXPR_CALL:
		collect_call(c, &expr->call);
		break;
	case EXPR_SOME:
		collect_list(c, &expr->symbols, 0);
		break;
	case EXPR_EVERY:
		if (!closures) { /* Its `with` modifiers are skipped too. */
			collect_term(c, expr->every->domain);
			return;
		}
		if (expr->every->key != NULL)
			collect_term(c, expr->every->key);
		collect_term(c, expr->every->value);
		collect_term(c, expr->every->domain);
		collect_body(c, &expr->every->body);
		break;
	case EXPR_NOT_BODY:
		if (closures)
			collect_body(c, &expr->body);
		else if (c->skip & VARS_PROMOTE_NOT)
			collect_promoted(c, expr);
		break;
	case EXPR_AND:
	case EXPR_OR:
		for (size_t i = 0; closures && i < expr->logic.n; i++)
			collect_body(c, &expr->logic.operands[i].body);
		break;
	}
	for (size_t i = 0; i < expr->n_with; i++)
		collect_with(c, &expr->with[i]);
}

void
vars_collect_term(struct arena *arena, struct var_set *set, unsigned skip,
    const struct ast_term *term)
{
	collect_term(&(struct collect){ arena, set, skip }, term);
}

void
vars_collect_list(struct arena *arena, struct var_set *set, unsigned skip,
    const struct ast_list *list, size_t from)
{
	collect_list(&(struct collect){ arena, set, skip }, list, from);
}

void
vars_collect_expr(struct arena *arena, struct var_set *set, unsigned skip,
    const struct ast_expr *expr)
{
	collect_expr(&(struct collect){ arena, set, skip }, expr);
}

void
vars_collect_body(struct arena *arena, struct var_set *set, unsigned skip,
    const struct ast_body *body)
{
	collect_body(&(struct collect){ arena, set, skip }, body);
}

void
vars_collect_with(struct arena *arena, struct var_set *set, unsigned skip,
    const struct ast_with *with)
{
	collect_with(&(struct collect){ arena, set, skip }, with);
}

/* Fresh variables */

struct str
var_gen_new(struct var_gen *gen)
{
	struct str var;

	do {
		var = ast_numbered_name(gen->arena, gen->names.prefix, gen->next++, STR("__"));
	} while (var_set_has(&gen->used, var));
	return var;
}

bool
var_gen_number(const struct var_names *names, struct str var, size_t *ret)
{
	struct str prefix = names->prefix, digits;
	uint64_t number;

	if (var.len < prefix.len + 3 || !str_starts_with(var, prefix) ||
	    !str_ends_with(var, STR("__")))
		return false;
	digits = str_from(var.p + prefix.len, var.len - prefix.len - 2);
	if ((digits.len > 1 && digits.p[0] == '0') || !str_to_u64(digits, &number) ||
	    number > UINT_MAX)
		return false;
	*ret = (size_t)number;
	return true;
}

void
var_gen_set_source_name(struct var_gen *gen, struct str var, struct str written)
{
	size_t number;

	MUST(var_gen_number(&gen->names, var, &number));
	while (gen->names.written.n <= number)
		vec_push(&gen->names.written, (struct str){ 0 });
	gen->names.written.items[number] = written;
}

struct var_names
var_gen_end(struct var_gen *gen)
{
	struct var_names kept = gen->names;

	if (kept.written.n > 0)
		kept.written.items = arena_memdup(gen->arena, kept.written.items,
		    kept.written.n * sizeof(*kept.written.items));
	kept.written.cap = kept.written.n;
	vec_fini(&gen->names.written);
	return kept;
}

struct str
renamed_var(const struct renamed_vars *renamed, struct str var)
{
	for (size_t i = 0; i < ARRAY_LEN(renamed->of); i++) {
		const struct var_names *names = &renamed->of[i];
		size_t at;

		if (names->written.n > 0 && var_gen_number(names, var, &at) &&
		    at < names->written.n && names->written.items[at].len > 0)
			return names->written.items[at];
	}
	return var;
}
