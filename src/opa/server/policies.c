/* The Policy API: lists, reads, uploads and deletes modules under /v1/policies. */
#include "opa/server/internal.h"

/* Returns a policy's ID: its file path without a leading slash. */
static const char *
policy_id(const struct rego_source *source)
{
	return source->file + (source->file[0] == '/');
}

static const struct rego_source *
find(const struct opa_snapshot *snapshot, struct str name)
{
	for (size_t i = 0; i < snapshot->n_sources; i++)
		if (str_eq_c(name, policy_id(&snapshot->sources[i])))
			return &snapshot->sources[i];
	return NULL;
}

/* Returns the decoded policy ID. Escaped and literal slashes are equivalent in it. */
static struct str
requested_id(struct exchange *x)
{
	struct str name;

	(void)opa_url_decode(x->arena, x->path, false, &name);
	return name;
}

/* Returns the segments of a module's package, or none if it does not parse. */
static struct path_segments
package_path(struct exchange *x, const struct rego_source *source)
{
	struct path_segments path = { 0 };
	struct value keys = rego_package_keys(source, x->arena);

	for (uint32_t i = 0; i < keys.len; i++)
		avec_push(x->arena, &path.list, value_str(keys.items[i]));
	return path;
}

/* Returns true for `system` and the packages below it, which control
 * authorization and the masking of decision logs. Every rule lies below its
 * package, so no other module can define a rule there. */
static bool
is_protected(struct path_segments package)
{
	return package.list.n == 0 || str_eq_c(package.list.items[0], "system");
}

/* Returns true, and responds with an error, if the package is protected. */
static bool
refuse_protected(struct exchange *x, struct path_segments package)
{
	if (!is_protected(package))
		return false;
	reply_fail(x, 400, "invalid_parameter", NULL,
	    "the policy API cannot access the protected package system: load its modules from a "
	    "file or a bundle");
	return true;
}

static void
add_policy(struct exchange *x, const struct rego_source *source)
{
	struct rego_errors errors = { .arena = x->arena };

	buf_add_c(&x->json, "{\"id\":");
	value_to_json(value_string_c(policy_id(source)), JSON_HTML_ESCAPE, &x->json);
	buf_add_c(&x->json, ",\"raw\":");
	value_to_json(value_string(source->text), JSON_HTML_ESCAPE, &x->json);
	buf_add_c(&x->json, ",\"ast\":");
	if (tool_dump_ast(source, &x->json, &errors) != OK)
		buf_add_c(&x->json, "null");
	buf_add_byte(&x->json, '}');
}

void
policies_list(struct exchange *x)
{
	reply_member(x, "result");
	buf_add_byte(&x->json, '[');
	for (size_t i = 0, listed = 0; i < x->snapshot->n_sources; i++) {
		if (is_protected(package_path(x, &x->snapshot->sources[i])))
			continue;
		if (listed++ > 0)
			buf_add_byte(&x->json, ',');
		add_policy(x, &x->snapshot->sources[i]);
	}
	buf_add_byte(&x->json, ']');
	reply_object(x);
}

/* Responds with 404 for an unknown policy ID. */
static void
fail_name(struct exchange *x, struct str name)
{
	struct buf quoted = { 0 };

	value_to_rego(value_string(name), &quoted);
	reply_fail(x, 404, "resource_not_found", NULL, "storage_not_found_error: policy id %s",
	    buf_cstr(&quoted));
	buf_fini(&quoted);
}

void
policies_get(struct exchange *x)
{
	struct str name = requested_id(x);
	const struct rego_source *source = find(x->snapshot, name);

	if (source == NULL) {
		fail_name(x, name);
		return;
	}
	if (refuse_protected(x, package_path(x, source)))
		return;
	reply_member(x, "result");
	add_policy(x, source);
	reply_object(x);
}

/* Returns true, and responds with an error, if the module's package is
 * protected or a bundle owns it. */
static bool
refuse_write(struct exchange *x, const struct rego_source *source)
{
	struct path_segments package = package_path(x, source);

	return refuse_protected(x, package) || write_is_owned(x, &package);
}

/* Compiles the sources and installs them as a new snapshot. Takes ownership of
 * `arena`. */
static void
replace(struct exchange *x, struct arena *arena, struct rego_source *sources, size_t n,
    const char *code)
{
	const struct rego_watch watch = { stopwatch_done, &x->watch };
	struct rego_options options = opa_compile_options(x->snapshot->data);
	struct rego_errors errors = { .arena = x->arena };
	struct snapshot_change change = { .arena = arena, .sources = sources, .n_sources = n };

	options.watch = &watch;
	stopwatch_start(&x->watch);
	if (rego_compile(sources, n, &options, &change.policy, &errors) != OK) {
		reply_fail(x, 400, code, &errors, "error(s) occurred while compiling module(s)");
		arena_free(arena);
		return;
	}
	opa_snapshot_apply(x->opa, x->snapshot, &change);
	reply_metrics(x);
	reply_object(x);
}

void
policies_put(struct exchange *x)
{
	const struct opa_snapshot *snapshot = x->snapshot;
	struct str name = requested_id(x), body = { 0 };
	const struct rego_source *old = find(snapshot, name);
	struct rego_errors errors = { .arena = x->arena };
	struct rego_source *sources, source = { 0 };
	struct diag diag = { 0 };
	struct arena *arena;
	size_t at = old == NULL ? snapshot->n_sources : (size_t)(old - snapshot->sources);

	if (old != NULL && refuse_write(x, old))
		return;
	stopwatch_start(&x->watch);
	if (exchange_body(x, &body, &diag) != OK) {
		reply_fail(x, 400, "invalid_parameter", NULL, "%s", diag.text);
		return;
	}
	stopwatch_lap(&x->watch, "server_read_bytes");
	if (old != NULL && str_eq(old->text, body)) {
		reply_metrics(x);
		reply_object(x);
		return;
	}
	source = (struct rego_source){ old != NULL ? old->file :
						     arena_strndup(x->arena, name.p, name.len),
		body, x->opa->config.version, false };
	if (rego_check_syntax(&source, 1, NULL, &errors) != OK) {
		if (errors.list.items[0].loc.row == 0) /* The module is empty. */
			reply_fail(x, 400, "invalid_parameter", NULL, "%s:0: rego_parse_error: %s",
			    source.file, errors.list.items[0].text);
		else
			reply_fail(x, 400, "invalid_parameter", &errors,
			    "error(s) occurred while compiling module(s)");
		return;
	}
	if (refuse_write(x, &source))
		return;
	arena = arena_new();
	sources = arena_array(arena, snapshot->n_sources + 1, sizeof(*sources));
	if (snapshot->n_sources > 0)
		memcpy(sources, snapshot->sources, snapshot->n_sources * sizeof(*sources));
	source.file = arena_strdup(arena, source.file);
	source.text.p = arena_strndup(arena, body.p, body.len);
	sources[at] = source;
	replace(x, arena, sources, snapshot->n_sources + (old == NULL), "invalid_parameter");
}

void
policies_delete(struct exchange *x)
{
	const struct opa_snapshot *snapshot = x->snapshot;
	struct str name = requested_id(x);
	const struct rego_source *old = find(snapshot, name);
	struct rego_source *sources;
	struct arena *arena;
	size_t n = 0;

	if (old == NULL) {
		fail_name(x, name);
		return;
	}
	if (refuse_write(x, old))
		return;
	arena = arena_new();
	sources = arena_array(arena, snapshot->n_sources, sizeof(*sources));
	for (size_t i = 0; i < snapshot->n_sources; i++)
		if (&snapshot->sources[i] != old)
			sources[n++] = snapshot->sources[i];
	replace(x, arena, sources, n, "invalid_operation");
}
