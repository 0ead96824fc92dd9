/* Resolves "$ref" in JSON Schema: URI reference resolution (RFC 3986, section
 * 5.2) and JSON Pointer (RFC 6901). */
#include <assert.h>
#include <stdarg.h>
#include <stdio.h>

#include "base/ascii.h"
#include "rego/schema/internal.h"

static const struct {
	const char *url, *text;
} metaschemas[] = {
#define METASCHEMA(url, text) { url, text },
#include "rego/schema/metaschema.def"
#undef METASCHEMA
};
static const unsigned char metaschema_drafts[] = { DRAFT_4, DRAFT_6, DRAFT_7 };

bool
schema_fail(struct schema_reader *r, const char *fmt, ...)
{
	char text[DIAG_TEXT_MAX];
	va_list ap;

	va_start(ap, fmt);
	(void)vsnprintf(text, sizeof(text), fmt, ap);
	va_end(ap);
	r->status = builtin_fail(r->ctx, "%s", text);
	return false;
}

enum builtin_status
schema_too_deep(struct builtin_ctx *ctx)
{
	(void)err_set(&ctx->diag, ERR_LIMIT, "the schema nests more than %d levels deep",
	    SCHEMA_DEPTH_MAX);
	return BUILTIN_HALT;
}

bool
schema_enter(struct schema_reader *r)
{
	if (++r->depth > SCHEMA_DEPTH_MAX) {
		r->status = schema_too_deep(r->ctx);
		return false;
	}
	if (!builtin_charge_steps(r->ctx, SCHEMA_NODE_WORK)) {
		r->status = BUILTIN_HALT;
		return false;
	}
	if (!arena_room(r->ctx->arena, sizeof(struct schema))) {
		r->status = builtin_memory_exceeded(r->ctx);
		return false;
	}
	return true;
}

/* -- URLs ------------------------------------------------------------------ */

static size_t
find_byte(struct str s, char c)
{
	const char *at = s.len == 0 ? NULL : memchr(s.p, c, s.len);

	return at == NULL ? s.len : (size_t)(at - s.p);
}

/* Returns the URL before the first '#'. */
static struct str
without_fragment(struct str url)
{
	url.len = find_byte(url, '#');
	return url;
}

static struct str
fragment(struct str url)
{
	size_t at = find_byte(url, '#');

	return at == url.len ? str_from(url.p, 0) : str_tail(url, at + 1);
}

/* Returns the length of "scheme:", or 0. */
static size_t
scheme_length(struct str url)
{
	size_t i;

	for (i = 0; i < url.len; i++) {
		char c = url.p[i];
		bool letter = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');

		if (c == ':')
			return i == 0 ? 0 : i + 1;
		if (!letter && (i == 0 || c == '\0' || strchr("0123456789+-.", c) == NULL))
			return 0;
	}
	return 0;
}

/* Returns the length of "scheme://host". */
static size_t
authority_length(struct str url)
{
	size_t scheme = scheme_length(url);
	struct str rest = str_tail(url, scheme);

	if (!str_starts_with(rest, STR("//")))
		return scheme;
	return scheme + 2 + find_byte(str_tail(rest, 2), '/');
}

/* Appends `path` with dot segments removed. */
static void
add_path(struct buf *out, struct str path)
{
	size_t root = out->len, n;
	struct str segment;

	while (path.len > 0) {
		n = find_byte(str_tail(path, 1), '/') + 1;
		segment = str_from(path.p, n);
		path = str_tail(path, n);
		if (str_eq_c(segment, "/..") || str_eq_c(segment, "/.")) {
			while (segment.len == 3 && out->len > root && out->data[--out->len] != '/')
				;
			if (path.len == 0)
				buf_add_byte(out, '/');
		} else {
			buf_add_str(out, segment);
		}
	}
}

/* Resolves `ref` against `base` and drops an empty fragment. */
static struct str
absolute(struct builtin_ctx *ctx, struct str base, struct str ref)
{
	struct str target = without_fragment(ref), frag = fragment(ref), path;
	struct buf out = { 0 };
	size_t authority;

	base = without_fragment(base);
	authority = authority_length(base);
	if (target.len == 0) {
		buf_add_str(&out, base);
	} else if (scheme_length(target) > 0) {
		buf_add_str(&out, target);
	} else if (str_starts_with(target, STR("//"))) {
		buf_add(&out, base.p, scheme_length(base));
		buf_add_str(&out, target);
	} else {
		struct buf joined = { 0 };

		path = str_tail(base, target.p[0] == '/' ? base.len : authority);
		while (path.len > 0 && path.p[path.len - 1] != '/')
			path.len--;
		if (target.p[0] != '/' && path.len == 0)
			buf_add_byte(&joined, '/');
		buf_add_str(&joined, path);
		buf_add_str(&joined, target);
		buf_add(&out, base.p, authority);
		add_path(&out, buf_str(&joined));
		buf_fini(&joined);
	}
	if (frag.len > 0) {
		buf_add_byte(&out, '#');
		buf_add_str(&out, frag);
	}
	return buf_move(ctx->arena, &out);
}

/* -- documents ------------------------------------------------------------- */

bool
schema_draft(struct schema_reader *r, struct value document, unsigned *ret)
{
	const struct value *v;
	struct str url;
	size_t i;

	*ret = 0;
	if (value_is_bool(document))
		return true;
	if (document.tag != VALUE_OBJECT)
		return schema_fail(r, "schema is invalid");
	v = value_object_get_c(document, "$schema");
	if (v == NULL)
		return true;
	if (v->tag != VALUE_STRING)
		return schema_fail(r, "$schema must be of type string");
	url = value_str(*v);
	if (fragment(url).len == 0)
		url = without_fragment(url);
	for (i = 0; i < ARRAY_LEN(metaschemas); i++)
		if (str_eq_c(url, metaschemas[i].url))
			*ret = metaschema_drafts[i];
	return true;
}

static void
put_document(struct schema_reader *r, struct str at, struct value v, unsigned draft)
{
	struct schema_document *d = arena_alloc(r->ctx->arena, sizeof(*d));

	*d = (struct schema_document){ v, draft };
	(void)map_put(&r->documents, at, d);
}

/* Returns a map key for an object's identity: the address of its pairs, which
 * are never copied. */
static struct str
identity(const struct value *object)
{
	return str_from((const char *)&object->pairs, sizeof(object->pairs));
}

struct str
schema_reference(const struct schema_reader *r, struct value object, struct str ref)
{
	const struct str *found = map_get(&r->absolute, identity(&object));

	return found == NULL ? ref : *found;
}

static void
put_absolute(struct schema_reader *r, struct value object, struct str ref)
{
	struct value *key = arena_alloc(r->ctx->arena, sizeof(*key));
	struct str *s = arena_alloc(r->ctx->arena, sizeof(*s));

	*key = object;
	*s = ref;
	if (map_get(&r->absolute, identity(key)) == NULL)
		(void)map_put(&r->absolute, identity(key), s);
}

static bool
is_map_of_schemas(struct str key)
{
	return str_eq_c(key, "properties") || str_eq_c(key, "dependencies") ||
	    str_eq_c(key, "patternProperties");
}

static bool walk(struct schema_reader *r, struct value v, struct str base, unsigned draft);

static bool
walk_children(struct schema_reader *r, struct value v, struct str base, unsigned draft)
{
	bool ok = true;
	size_t i, k;

	for (i = 0; ok && i < v.len; i++) {
		struct value item = v.tag == VALUE_OBJECT ? v.pairs[i].val : v.items[i];
		struct str key = v.tag == VALUE_OBJECT ? value_str(v.pairs[i].key) : STR("");

		if (str_eq_c(key, "const") || str_eq_c(key, "enum"))
			continue;
		if (!is_map_of_schemas(key))
			ok = walk(r, item, base, draft);
		else if (item.tag == VALUE_OBJECT)
			for (k = 0; ok && k < item.len; k++)
				ok = walk(r, item.pairs[k].val, base, draft);
	}
	return ok;
}

/* Registers the subschemas with an id below `v` and makes each "$ref" absolute. */
static bool
walk(struct schema_reader *r, struct value v, struct str base, unsigned draft)
{
	const struct value *id = NULL, *ref = NULL;
	bool ok;

	if (v.tag != VALUE_OBJECT && v.tag != VALUE_ARRAY)
		return true;
	if (!schema_enter(r))
		return false;
	if (v.tag == VALUE_OBJECT) {
		id = value_object_get_c(v, "id");
		if (id == NULL)
			id = value_object_get_c(v, "$id");
		ref = value_object_get_c(v, "$ref");
	}
	if (id != NULL && id->tag == VALUE_STRING) {
		base = absolute(r->ctx, base, value_str(*id));
		if (map_has(&r->documents, base))
			return schema_fail(r, "Reference already exists: \"" STR_FMT "\"",
			    STR_ARG(base));
		put_document(r, base, v, draft);
	}
	if (ref != NULL && ref->tag == VALUE_STRING)
		put_absolute(r, v, absolute(r->ctx, base, value_str(*ref)));
	ok = walk_children(r, v, base, draft);
	r->depth--;
	return ok;
}

bool
schema_register(struct schema_reader *r, struct value document, struct str base)
{
	unsigned draft;

	if (map_has(&r->documents, base))
		return schema_fail(r, "Reference already exists: \"" STR_FMT "\"", STR_ARG(base));
	if (!schema_draft(r, document, &draft) || !walk(r, document, base, draft))
		return false;
	put_document(r, base, document, draft);
	return true;
}

/* -- pointers -------------------------------------------------------------- */

/* Decodes the percent escapes of a fragment. */
static struct str
unescaped(struct builtin_ctx *ctx, struct str s)
{
	struct buf out = { 0 };
	size_t i;

	for (i = 0; i < s.len; i++) {
		if (s.p[i] == '%' && i + 2 < s.len && ascii_hex(s.p[i + 1]) >= 0 &&
		    ascii_hex(s.p[i + 2]) >= 0) {
			buf_add_byte(&out,
			    (char)(ascii_hex(s.p[i + 1]) * 16 + ascii_hex(s.p[i + 2])));
			i += 2;
		} else {
			buf_add_byte(&out, s.p[i]);
		}
	}
	return buf_move(ctx->arena, &out);
}

/* Decodes a pointer segment: ~1 is '/' and ~0 is '~'. */
static struct value
step_key(struct builtin_ctx *ctx, struct str step)
{
	struct buf out = { 0 };
	size_t i;

	for (i = 0; i < step.len; i++) {
		char c = step.p[i];
		char next = i + 1 < step.len ? step.p[i + 1] : '\0';

		if (c == '~' && (next == '0' || next == '1')) {
			c = next == '0' ? '~' : '/';
			i++;
		}
		buf_add_byte(&out, c);
	}
	return value_string(buf_move(ctx->arena, &out));
}

static bool
step_into(struct schema_reader *r, struct value *v, struct str step)
{
	struct value key = step_key(r->ctx, step);
	const struct value *found;
	uint64_t index = 0;
	size_t i;

	if (v->tag == VALUE_OBJECT) {
		found = value_object_get(*v, key);
		if (found == NULL)
			return schema_fail(r, "Object has no key '" STR_FMT "'",
			    STR_ARG(value_str(key)));
		*v = *found;
		return true;
	}
	if (v->tag != VALUE_ARRAY)
		return schema_fail(r, "Invalid token reference '" STR_FMT "'", STR_ARG(step));
	for (i = 0; i < step.len && i < 10; i++) {
		if (step.p[i] < '0' || step.p[i] > '9')
			break;
		index = index * 10 + (uint64_t)(step.p[i] - '0');
	}
	if (i == 0 || i < step.len)
		return schema_fail(r, "Invalid array index '" STR_FMT "'", STR_ARG(step));
	if (index >= v->len)
		return schema_fail(r, "Out of bound array[0,%u] index '%llu'", v->len,
		    (unsigned long long)index);
	*v = v->items[index];
	return true;
}

/* Follows a JSON Pointer fragment. Any other fragment refers to the whole document. */
static bool
follow_pointer(struct schema_reader *r, struct value *v, struct str pointer)
{
	size_t n;

	pointer = unescaped(r->ctx, pointer);
	if (!str_starts_with(pointer, STR("/")))
		return true;
	while (pointer.len > 0) {
		n = find_byte(str_tail(pointer, 1), '/');
		if (!step_into(r, v, str_from(pointer.p + 1, n)))
			return false;
		pointer = str_tail(pointer, n + 1);
	}
	return true;
}

/* Registers the metaschema at `url`. Fails for any other URL. */
static bool
load_metaschema(struct schema_reader *r, struct str url, struct str ref)
{
	struct value v;
	size_t i;

	for (i = 0; i < ARRAY_LEN(metaschemas); i++) {
		if (!str_eq_c(url, metaschemas[i].url))
			continue;
		if (value_from_json(r->ctx->arena, str_from_c(metaschemas[i].text),
			&json_limits_default, &v, &r->ctx->diag) != OK) {
			r->status = BUILTIN_ERROR;
			return false;
		}
		/* The walk registers it under its own id, which is this URL. */
		return walk(r, v, url, metaschema_drafts[i]);
	}
	if (scheme_length(url) == 0 || authority_length(url) == scheme_length(url))
		return schema_fail(r, "Reference " STR_FMT " must be canonical", STR_ARG(ref));
	return schema_fail(r, "remote reference loading disabled: " STR_FMT, STR_ARG(ref));
}

bool
schema_resolve(struct schema_reader *r, struct str ref, struct schema_document *ret)
{
	const struct schema_document *found = map_get(&r->documents, ref);
	struct str url = without_fragment(ref);

	if (found == NULL) {
		found = map_get(&r->documents, url);
		if (found == NULL) {
			if (!load_metaschema(r, url, ref))
				return false;
			found = map_get(&r->documents, url);
			assert(found != NULL);
		}
		*ret = *found;
		return follow_pointer(r, &ret->value, fragment(ref));
	}
	*ret = *found;
	return true;
}
