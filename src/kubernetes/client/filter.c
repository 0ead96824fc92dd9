/* A JSON scanner that copies the members on a set of paths. It copies each key first, and
 * truncates the output if no path has it. The parser validates what remains. */
#include "kubernetes/client/filter.h"

#include <assert.h>

enum {
	KEY_BYTES_MAX = 256, /* No path has a longer key. */
	IDENTITY_BYTES_MAX = 16 << 10, /* beyond bytes_max; names have at most 253 bytes */
	ITEM_DEPTH = 2, /* within the page and its `items` */
};

/* These are the first paths, and remain of an object that is too large. */
static const char *const identity[] = { "metadata.name", "metadata.namespace", "metadata.uid",
	"metadata.resourceVersion", "metadata.generation", "metadata.creationTimestamp" };
static const char *const page_paths[] = { "metadata.continue", "metadata.resourceVersion" };
static const char *const event_paths[] = { "type", "object.code", "object.message" };

static void
add_path(struct k8s_filter *f, const char *parent, const char *field)
{
	struct buf path = { 0 };

	assert(f->n_paths < K8S_FILTER_PATHS_MAX);
	buf_printf(&path, "%s%s", parent, field);
	f->paths[f->n_paths++] = buf_take(&path);
}

static size_t
envelope_count(const struct k8s_filter *f)
{
	return f->watch ? ARRAY_LEN(event_paths) : ARRAY_LEN(page_paths);
}

/* Returns the mask of the paths that are still kept. */
static uint64_t
kept_paths(const struct k8s_filter *f)
{
	return UINT64_MAX >>
	    (K8S_FILTER_PATHS_MAX -
		(f->too_large ? envelope_count(f) + ARRAY_LEN(identity) : f->n_paths));
}

void
k8s_filter_init(struct k8s_filter *f, const struct k8s_request *request)
{
	bool watch = request->verb == K8S_WATCH;
	const char *parent = watch ? "object." : "items.";

	*f = (struct k8s_filter){ .watch = watch,
		.bytes_max = request->fields_max != 0 ? request->fields_max : K8S_FIELDS_MAX };
	if (watch) {
		for (size_t i = 0; i < ARRAY_LEN(event_paths); i++)
			add_path(f, "", event_paths[i]);
	} else {
		for (size_t i = 0; i < ARRAY_LEN(page_paths); i++)
			add_path(f, "", page_paths[i]);
	}
	for (size_t i = 0; i < ARRAY_LEN(identity); i++)
		add_path(f, parent, identity[i]);
	for (const char *const *field = request->fields; field != NULL && *field != NULL; field++)
		add_path(f, parent, *field);
}

void
k8s_filter_fini(struct k8s_filter *f)
{
	for (size_t i = 0; i < f->n_paths; i++)
		mem_free(f->paths[i]);
	buf_fini(&f->out);
}

void
k8s_filter_reset(struct k8s_filter *f)
{
	buf_fini(&f->out);
	f->depth = f->n_levels = f->item_at = 0;
	f->in_string = f->escaped = f->dropping = f->too_large = f->complete = false;
}

/* Removes the current member of a level, and skips the rest of it. */
static void
drop_member(struct k8s_filter *f, size_t level)
{
	f->n_levels = level + 1;
	f->out.len = f->levels[level].member_at;
	f->levels[level].in_key = false;
	f->dropping = true;
}

/* Decides on the member whose key, with its quotes, ends the output. A member that is
 * needed whole has no offset. */
static void
end_key(struct k8s_filter *f, struct k8s_filter_level *level)
{
	size_t at = level->member_at, len = f->out.len - at;
	size_t start = len > 0 && f->out.data[at] == ',' ? 2 : 1;
	struct str key = len > start ? str_from(f->out.data + at + start, len - start - 1) :
				       STR("");
	uint64_t candidates = level->paths & kept_paths(f);
	bool whole = false;

	level->in_key = false;
	level->member_paths = 0;
	for (size_t i = 0; i < f->n_paths; i++) {
		struct str rest = (candidates >> i & 1) == 0 ?
		    STR("") :
		    str_from_c(f->paths[i] + level->offset);

		if (key.len == 0 || !str_starts_with(rest, key) ||
		    (rest.len > key.len && rest.p[key.len] != '.'))
			continue;
		level->member_paths |= UINT64_C(1) << i;
		whole |= rest.len == key.len;
	}
	level->member_offset = whole ? 0 : level->offset + key.len + 1;
	if (level->member_paths == 0)
		drop_member(f, f->n_levels - 1);
}

/* Handles a collection that starts directly in the innermost level, or the root. Paths
 * pass through arrays. */
static void
open_level(struct k8s_filter *f, bool is_object)
{
	const struct k8s_filter_level *parent = f->n_levels == 0 ? NULL :
								   &f->levels[f->n_levels - 1];
	uint64_t paths = parent == NULL ? UINT64_MAX : parent->member_paths;
	size_t offset = parent == NULL ? 0 : parent->member_offset;

	if (f->n_levels == K8S_FILTER_LEVELS_MAX || (parent != NULL && offset == 0))
		return;
	if (!f->watch && f->depth == ITEM_DEPTH)
		f->item_at = f->out.len;
	f->levels[f->n_levels++] = (struct k8s_filter_level){ paths, paths, offset, offset,
		.member_at = f->out.len + 1, .is_object = is_object, .in_key = is_object };
}

/* Handles a byte outside strings that belongs to the innermost level itself. Returns
 * whether to copy it. */
static bool
scan_level(struct k8s_filter *f, char c)
{
	struct k8s_filter_level *level = &f->levels[f->n_levels - 1];
	char last = f->out.data[f->out.len - 1];

	if (c == ':' && level->in_key)
		end_key(f, level);
	if (c == ',') {
		f->dropping = false;
		level->in_key = level->is_object;
		level->member_at = f->out.len;
		return last != '{' && last != '[';
	}
	if (c == '}' || c == ']') {
		f->dropping = false;
		f->n_levels--;
		f->complete = f->watch ?
		    f->n_levels == 0 :
		    f->n_levels == ITEM_DEPTH && !f->levels[ITEM_DEPTH - 1].is_object;
	}
	return !f->dropping;
}

static void
scan_structure(struct k8s_filter *f, char c)
{
	bool in_level = f->depth == f->n_levels;
	bool copy = in_level && f->depth != 0 ? scan_level(f, c) : !f->dropping;

	if ((c == '{' || c == '[') && in_level && !f->dropping)
		open_level(f, c == '{');
	f->depth += c == '{' || c == '[';
	f->depth -= c == '}' || c == ']';
	f->in_string = c == '"';
	if (copy)
		buf_add_byte(&f->out, c);
}

/* Returns the number of bytes of `data` that it consumed from the current string. */
static size_t
scan_string(struct k8s_filter *f, struct str data)
{
	size_t end = MIN(data.len, (size_t)KEY_BYTES_MAX), n = 0;

	for (; n < end && f->in_string; n++) {
		f->in_string = f->escaped || data.p[n] != '"';
		f->escaped = !f->escaped && data.p[n] == '\\';
	}
	if (!f->dropping)
		buf_add(&f->out, data.p, n);
	return n;
}

/* Drops an overlong key, and reduces an object that is too large to its identity. */
static enum err
check_size(struct k8s_filter *f, struct diag *diag)
{
	if (f->n_levels != 0 && f->levels[f->n_levels - 1].in_key &&
	    f->out.len - f->levels[f->n_levels - 1].member_at > KEY_BYTES_MAX)
		drop_member(f, f->n_levels - 1);
	if (f->out.len <= f->bytes_max || f->too_large)
		return f->out.len <= f->bytes_max + IDENTITY_BYTES_MAX ?
		    OK :
		    err_set(diag, ERR_LIMIT, "an object's name or a list's metadata is too large");
	f->too_large = true;
	for (size_t i = 0; i < f->n_levels; i++)
		if (f->levels[i].is_object && !f->levels[i].in_key &&
		    (f->levels[i].member_paths & kept_paths(f)) == 0)
			drop_member(f, i);
	return OK;
}

enum err
k8s_filter_next(struct k8s_filter *f, struct str *data, struct str *ret, struct diag *diag)
{
	enum err e = OK;

	if (f->complete) {
		f->out.len = f->item_at;
		f->complete = f->too_large = false;
	}
	while (e == OK && data->len > 0 && !f->complete) {
		char c = data->p[0];
		bool is_space = c == ' ' || c == '\n' || c == '\r' || c == '\t';
		size_t n = 1;

		if (f->in_string)
			n = scan_string(f, *data);
		else if (!is_space && f->depth == 0 && c != '{')
			return err_set(diag, ERR_SYNTAX, "expected an object");
		else if (!is_space)
			scan_structure(f, c);
		*data = str_from(data->p + n, data->len - n);
		e = check_size(f, diag);
	}
	if (e == OK)
		*ret = !f->complete ? STR("") :
				      str_from(f->out.data + f->item_at, f->out.len - f->item_at);
	return e;
}
