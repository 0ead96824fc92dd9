/* YAML to values: what operators write, strictly, and what OPA reads, as it does.
 *
 * A value is made as soon as its collection ends, so that the memory is the text's
 * size times a constant. */
#include "value/yaml/yaml.h"

#include "value/yaml/internal.h"

/* -- scalars -------------------------------------------------------------- */

static struct value
text_value(struct yaml_reader *r, const struct yaml_scalar *scalar)
{
	return value_string(str_from(arena_memdup(r->arena, scalar->text.p,
	    scalar->text.len), scalar->text.len));
}

/* A day that is not called one stays a text. */
static bool
is_text(const struct yaml_scalar *scalar)
{
	return scalar->is_text ||
	    (!scalar->tagged && strcmp(scalar->tag, "!!timestamp") == 0);
}

static enum err
make_scalar(struct yaml_reader *r, union yaml_made *ret)
{
	struct yaml_scalar scalar;
	enum err e = yaml_scalar(r, &scalar);

	if (e != OK)
		return e;
	if (is_text(&scalar))
		ret->value = text_value(r, &scalar);
	else if (!value_defined(scalar.value))
		return yaml_fail(r, ERR_SYNTAX,
		    "infinity and NaN are no JSON numbers");
	else
		ret->value = scalar.value;
	return OK;
}

/* -- collections ---------------------------------------------------------- */

static MUST_CHECK enum err
take_items(struct yaml_reader *r, size_t base, void *ret_items)
{
	return value_stack_take(r->arena, &r->stack, base, ret_items) ? OK :
	    yaml_fail(r, ERR_LIMIT, "the value needs too much memory");
}

static MUST_CHECK enum err
make_sequence(struct yaml_reader *r, struct value *ret)
{
	size_t base = r->stack.n, n;
	union yaml_made item;
	struct value *items;
	enum err e;

	for (;;) {
		e = yaml_next(r);
		if (e != OK)
			return e;
		if (r->event.type == YAML_SEQUENCE_END_EVENT)
			break;
		e = yaml_read(r, &item);
		if (e != OK)
			return e;
		vec_push(&r->stack, item.value);
	}
	n = r->stack.n - base;
	e = take_items(r, base, &items);
	if (e == OK)
		*ret = value_array(items, n);
	return e;
}

/* Keys are texts, whatever they look like. */
static MUST_CHECK enum err
key_value(struct yaml_reader *r, const struct yaml_scalar *scalar,
    struct value *ret)
{
	struct buf text = { 0 };

	if (value_is_collection(scalar->value))
		return yaml_fail(r, ERR_SYNTAX, "a key must be a scalar");
	if (r->go && scalar->value.tag == VALUE_NULL)
		return yaml_fail(r, ERR_SYNTAX, "a key must not be null");
	if (!r->go && !value_defined(scalar->value))
		return yaml_fail(r, ERR_SYNTAX,
		    "infinity and NaN are no JSON numbers");
	*ret = scalar->value;
	if (ret->tag == VALUE_STRING)
		return OK;
	if (r->go)
		yaml_key_text(scalar, &text);
	else
		value_to_json(scalar->value, JSON_COMPACT, &text);
	*ret = value_string(str_from(arena_memdup(r->arena, text.data,
	    text.len), text.len));
	buf_fini(&text);
	return OK;
}

static MUST_CHECK enum err
make_key(struct yaml_reader *r, struct value *ret)
{
	struct yaml_scalar scalar = { .tag = "!!int" };
	union yaml_made made;
	enum err e;

	if (r->event.type == YAML_MAPPING_START_EVENT ||
	    r->event.type == YAML_SEQUENCE_START_EVENT)
		return yaml_fail(r, ERR_SYNTAX, "a key must be a scalar");
	if (r->event.type == YAML_SCALAR_EVENT &&
	    r->event.data.scalar.anchor == NULL) {
		e = yaml_scalar(r, &scalar);
		if (e == OK && is_text(&scalar))
			scalar.value = text_value(r, &scalar);
	} else { /* it is an alias, or has a name */
		e = yaml_read(r, &made);
		if (e == OK)
			scalar.value = made.value;
	}
	return e == OK ? key_value(r, &scalar, ret) : e;
}

/* What mappings are merged into one, and have less to say the later. */
struct merges {
	struct value of[YAML_MERGED_MAX];
	size_t n;
};

static MUST_CHECK enum err
add_merge(struct yaml_reader *r, struct value v, struct merges *merges)
{
	if (v.tag == VALUE_ARRAY) {
		for (uint32_t i = 0; i < v.len; i++) {
			enum err e = v.items[i].tag == VALUE_ARRAY ?
			    yaml_fail(r, ERR_SYNTAX, "map merge requires map or "
				"sequence of maps as the value") :
			    add_merge(r, v.items[i], merges);

			if (e != OK)
				return e;
		}
		return OK;
	}
	if (v.tag != VALUE_OBJECT)
		return yaml_fail(r, ERR_SYNTAX, "map merge requires map or "
		    "sequence of maps as the value");
	if (merges->n == YAML_MERGED_MAX)
		return yaml_fail(r, ERR_LIMIT, "too many mappings are merged");
	merges->of[merges->n++] = v;
	return OK;
}

/* The mapping's own `n` pairs stand behind those of the merges: of equal keys
 * the last one counts. */
static MUST_CHECK enum err
merge(struct yaml_reader *r, const struct merges *merges,
    struct value_pair *pairs, size_t n, struct value *ret)
{
	struct value_pair *all;
	size_t room = n, at = 0;

	if (merges->n == 0) {
		*ret = value_object_from(pairs, n);
		return OK;
	}
	for (size_t i = 0; i < merges->n; i++)
		room += merges->of[i].len;
	if (!arena_room(r->arena, room * sizeof(*all)))
		return yaml_fail(r, ERR_LIMIT, "the value needs too much memory");
	all = arena_array(r->arena, room, sizeof(*all));
	for (size_t i = merges->n; i-- > 0;)
		for (uint32_t k = 0; k < merges->of[i].len; k++)
			all[at++] = merges->of[i].pairs[k];
	if (n > 0)
		memcpy(all + at, pairs, n * sizeof(*pairs));
	*ret = value_object_from(all, room);
	return OK;
}

static MUST_CHECK enum err
make_pair(struct yaml_reader *r, struct merges *merges)
{
	bool merged = yaml_is_merge(r);
	struct value key = VALUE_UNDEF;
	union yaml_made made;
	enum err e = merged ? OK : make_key(r, &key);

	if (e == OK)
		e = yaml_next(r);
	if (e == OK)
		e = yaml_read(r, &made);
	if (e != OK)
		return e;
	if (merged)
		return add_merge(r, made.value, merges);
	vec_push(&r->stack, key);
	vec_push(&r->stack, made.value);
	return OK;
}

static MUST_CHECK enum err
make_mapping(struct yaml_reader *r, struct value *ret)
{
	size_t base = r->stack.n, n;
	struct value_pair *pairs;
	struct merges merges;
	enum err e;

	merges.n = 0;
	for (;;) {
		e = yaml_next(r);
		if (e != OK)
			return e;
		if (r->event.type == YAML_MAPPING_END_EVENT)
			break;
		e = make_pair(r, &merges);
		if (e != OK)
			return e;
	}
	n = (r->stack.n - base) / 2;
	e = take_items(r, base, &pairs);
	if (e != OK)
		return e;
	if (r->go)
		return merge(r, &merges, pairs, n, ret);
	if (value_object_from_once(pairs, n, ret) != OK)
		return yaml_fail(r, ERR_SYNTAX,
		    "a key in this mapping has two values");
	return OK;
}

/* Go's library looks at no tag of a collection. */
static MUST_CHECK enum err
check_tag(struct yaml_reader *r, const yaml_char_t *tag, const char *allowed)
{
	if (r->go || tag == NULL || strcmp((const char *)tag, "!") == 0 ||
	    strcmp((const char *)tag, allowed) == 0)
		return OK;
	return yaml_fail(r, ERR_SYNTAX, "this tag is not supported");
}

static enum err
make_collection(struct yaml_reader *r, bool mapping, union yaml_made *ret)
{
	enum err e = mapping ?
	    check_tag(r, r->event.data.mapping_start.tag, YAML_CORE "map") :
	    check_tag(r, r->event.data.sequence_start.tag, YAML_CORE "seq");

	if (e != OK)
		return e;
	return mapping ? make_mapping(r, &ret->value) :
			 make_sequence(r, &ret->value);
}

/* -- texts ---------------------------------------------------------------- */

static const struct yaml_maker values = { make_scalar, make_collection };

static MUST_CHECK enum err
read_value(struct yaml_reader *r, struct str text, struct value *ret)
{
	union yaml_made made = { .value = VALUE_NIL };
	enum err e;

	r->maker = &values;
	r->whole = true;
	e = yaml_read_text(r, text, &made);
	if (e == OK)
		*ret = made.value;
	return e;
}

enum err
yaml_to_value(struct arena *arena, struct str text, const char *file,
    struct value *ret, struct diag *diag)
{
	struct yaml_reader r = { .arena = arena, .file = file, .diag = diag };

	return read_value(&r, text, ret);
}

enum err
yaml_to_data(struct arena *arena, struct str text, struct value *ret,
    struct diag *diag)
{
	struct yaml_reader r = { .arena = arena, .diag = diag, .go = true };

	return read_value(&r, text, ret);
}
