/* Reconciles the region's bundle with a PolicyBundle. The agent packs and pushes a
 * ConfigMap; the controllers poll a URL themselves.
 *
 * The controllers record what the source has delivered last (storage/state/bundle_source.c), so a
 * rollback lasts until the source changes, whichever agent is active. Deleting the resource leaves
 * the bundle active, because it may authorize requests. */
#include "agent/operator/policy_bundle.h"

#include "agent/operator/authority.h"
#include "agent/operator/bundle_progress.h"
#include "agent/operator/cause.h"
#include "agent/operator/retry.h"
#include "agent/operator/stored_json.h"
#include "agent/operator/sync_result.h"
#include "base/jws.h"
#include "base/region_key.h"
#include "opa/bundle/bundle.h"

enum {
	DEFAULT_INTERVAL_S = 60,
	FIRST_FETCH_S = 20, /* A fetch that finds the active bundle leaves no record. */
};

/* -- The ConfigMap ---------------------------------------------------------- */

/* Decodes padded base64 by translating it to base64url. */
static enum err
decode_binary(struct arena *arena, struct rego_source *file, struct diag *diag)
{
	char *text = arena_strndup(arena, file->text.p, file->text.len);
	struct buf bytes = { 0 };
	enum err e;

	for (char *c = text; (c = strpbrk(c, "+/")) != NULL; c++)
		*c = *c == '+' ? '-' : '_';
	e = jws_decode(str_from(text, strcspn(text, "=")), &bytes);
	file->text = buf_move(arena, &bytes);
	return e == OK ? OK : err_set(diag, e, "%s is not valid base64", file->file);
}

/* Appends the ConfigMap's archive, or an archive of its files. */
static enum err
pack_config_map(struct arena *arena, struct value object, struct buf *out, struct diag *diag)
{
	VEC(struct rego_source) files = { 0 };

	for (int binary = 0; binary < 2; binary++) {
		struct value data = k8s_field(object, binary ? "binaryData" : "data");

		for (uint32_t i = 0; data.tag == VALUE_OBJECT && i < data.len; i++) {
			struct value name = data.pairs[i].key, text = data.pairs[i].val;
			struct rego_source file = { .file = arena_strndup(arena, name.text,
							name.len),
				.text = text.tag == VALUE_STRING ? value_str(text) : STR("") };

			if (binary && decode_binary(arena, &file, diag) != OK)
				return ERR_SYNTAX;
			avec_push(arena, &files, file);
		}
	}
	for (size_t i = 0; i < files.n; i++) {
		if (!str_ends_with(str_from_c(files.items[i].file), STR(".tar.gz")))
			continue;
		if (files.n != 1 || files.items[i].text.len == 0)
			return err_set(diag, ERR_INVAL, "%s must be its only key, and not empty",
			    files.items[i].file);
		buf_add_str(out, files.items[i].text);
		return OK;
	}
	return files.n == 0 ? err_set(diag, ERR_INVAL, "it has no keys") :
			      bundle_pack_files(files.items, files.n, out, diag);
}

/* Discards the content, and all results for it. */
static void
reset_source(struct bundle_sync *b)
{
	buf_fini(&b->archive);
	cause_clear(&b->unreadable);
	b->is_current = false;
	if (b->owner != NULL) {
		cause_clear(&b->owner->progress.state);
		cause_clear(&b->owner->rejected);
		b->owner->sync_retry = (struct retry){ 0 };
	}
}

static void
on_config_map(void *owner, struct str key, struct value object)
{
	struct bundle_sync *b = owner;
	struct arena *arena = arena_new();
	struct diag diag = { 0 };

	reset_source(b);
	if (pack_config_map(arena, object, &b->archive, &diag) == OK)
		sha256_hex(b->archive.data, b->archive.len, b->sha256);
	else
		cause_set(&b->unreadable, "InvalidBundle", "ConfigMap " STR_FMT ": %s",
		    STR_ARG(key), diag.text);
	arena_free(arena);
}

static void
on_config_map_deleted(void *owner, struct str key)
{
	UNUSED(key);
	reset_source(owner);
}

void
policy_bundle_set_owner(struct kube_operator *op, struct resource *owner)
{
	static const char *const fields[] = { "data", "binaryData", NULL };
	struct bundle_sync *b = &op->bundle;
	struct str namespace, name;
	struct arena *arena;
	struct value spec;

	if (b->owner == owner)
		return;
	k8s_informer_free(b->config_map);
	b->config_map = NULL;
	b->owner = owner;
	b->deleted = false;
	reset_source(b);
	arena = arena_new();
	spec = stored_json_get(arena, owner == NULL ? NULL : owner->spec);
	namespace = k8s_string(spec, "configMap.namespace");
	name = k8s_string(spec, "configMap.name");
	if (namespace.len != 0 && name.len != 0)
		b->config_map = k8s_informer_new(op->client,
		    &(struct k8s_informer_config){ .api_version = "v1",
			.resource = "configmaps",
			.namespaces = arena_strndup(arena, namespace.p, namespace.len),
			.field_selector = arena_printf(arena, "metadata.name=" STR_FMT,
			    STR_ARG(name)),
			.fields = fields,
			.fields_max = K8S_OBJECT_MAX,
			.upsert = on_config_map,
			.deleted = on_config_map_deleted,
			.owner = b });
	arena_free(arena);
}

/* -- Reconciliation --------------------------------------------------------- */

struct bundle_ctx {
	struct kube_operator *op;
	struct arena *arena;
	struct row_active active;
	struct row_document source;
	struct value spec;
	const char *note; /* Marks what this generation of the owner has written. */
};

static void
on_result(void *arg, enum err e, const char *text, struct value result)
{
	struct bundle_sync *b = &((struct kube_operator *)arg)->bundle;
	struct str delivered = wire_str_or(result, "sha256", STR(""));

	/* If the same files were delivered in another archive, the status follows that one. */
	if (e == OK && b->is_current && delivered.len == SHA256_HEX_SIZE - 1)
		memcpy(b->sha256, delivered.p, delivered.len);
	b->busy = false;
	b->poll_is_stale = true;
	if (b->is_current)
		resource_set_result(b->owner, e, text,
		    b->config_map != NULL ? "InvalidBundle" : "InvalidSpec");
	if (e != OK)
		log_warn_ratelimited(&((struct kube_operator *)arg)->command_warning,
		    "cannot sync the PolicyBundle: error=%s", text);
}

static void
send_command(const struct bundle_ctx *c, const char *cmd, struct value args, struct str body)
{
	struct bundle_sync *b = &c->op->bundle;
	struct diag diag = { 0 };

	if (b->owner != NULL && !retry_is_due(&b->owner->sync_retry))
		return;
	b->busy = true;
	b->is_current = b->owner != NULL;
	args = value_merge(c->arena, args,
	    OBJECT(c->arena, { "note", value_string_c(c->note) },
		{ "region", value_string_c(c->op->config->region) },
		{ "create_region", value_bool(true) }));
	if (agent_sync_command(c->op->sync, cmd, args, body, on_result, c->op, &diag) != OK)
		on_result(c->op, diag.code, diag.text, VALUE_UNDEF);
}

static void
reconcile_config_map(const struct bundle_ctx *c)
{
	struct bundle_sync *b = &c->op->bundle;
	struct cause *state = &b->owner->progress.state;
	const char *from = arena_printf(c->arena, "ConfigMap " STR_FMT "/" STR_FMT,
	    STR_ARG(k8s_string(c->spec, "configMap.namespace")),
	    STR_ARG(k8s_string(c->spec, "configMap.name")));
	struct diag diag = { 0 };
	enum err e = k8s_informer_status(b->config_map, STR(""), &diag);

	if (e == ERR_BUSY)
		return;
	if (e != OK)
		cause_set(state, e == ERR_DENIED ? "Forbidden" : "APIError", "%s", diag.text);
	else if (b->unreadable.reason != NULL)
		cause_set(state, b->unreadable.reason, "%s", b->unreadable.message);
	else if (b->archive.len == 0)
		cause_set(state, "ConfigMapNotFound", "%s does not exist", from);
	else if (c->source.source.known)
		send_command(c, "bundle source delete", value_object_from(NULL, 0), STR(""));
	else if (str_eq_c(c->source.sha256, b->sha256) && str_eq_c(c->source.from, from))
		bundle_progress_describe(b->owner, &c->active, &c->source, c->arena);
	else
		send_command(c, "bundle push",
		    OBJECT(c->arena, { "from", value_string_c(from) },
			{ "approve", resource_approval(b->owner, c->arena) }),
		    buf_str(&b->archive));
}

static void
reconcile_url(const struct bundle_ctx *c)
{
	struct bundle_sync *b = &c->op->bundle;
	struct cause *state = &b->owner->progress.state;
	struct str interval = k8s_string(c->spec, "interval"), url = k8s_string(c->spec, "url");
	int64_t every_ns = DEFAULT_INTERVAL_S * NS_PER_S;

	if (interval.len != 0 &&
	    !clock_parse_duration(arena_strndup(c->arena, interval.p, interval.len), &every_ns))
		cause_set(state, "InvalidSpec", "interval: expected a duration, such as 60s");
	else if (!str_eq_c(c->source.source.note, c->note))
		send_command(c, "bundle source set",
		    OBJECT(c->arena, { "url", value_string(url) },
			{ "folder", row_text(k8s_string(c->spec, "folder")) },
			{ "every_ns", value_int(every_ns) }),
		    STR(""));
	else if (c->source.error.known)
		cause_set(state, "SourceFailed", STR_FMT, STR_ARG(c->source.error.text));
	else if (c->source.revision != c->source.source.revision ||
	    (c->source.sha256.len != 0 &&
		clock_wall_ns() - FIRST_FETCH_S * NS_PER_S > c->source.source.time))
		bundle_progress_describe(b->owner, &c->active, &c->source, c->arena);
}

/* Returns true if the principal is this agent, or another one of its failover group. */
static bool
is_own_user(const struct bundle_ctx *c, struct str user)
{
	const struct kube_operator *op = c->op;
	struct str id = region_key_name(user);

	return str_eq_c(region_key_region(user),
		   arena_printf(c->arena, "agent:%s", op->config->region)) &&
	    (op->group == NULL ? str_eq_c(id, op->config->id) :
				 row_agent_fits_group(id, str_from_c(op->group)));
}

bool
policy_bundle_may_reconcile(const struct kube_operator *op)
{
	return !op->bundle.busy && !op->bundle.poll_is_stale && operator_may_write(op);
}

void
policy_bundle_reconcile(struct kube_operator *op, const struct wire_resource_status *state)
{
	struct bundle_sync *b = &op->bundle;
	struct bundle_ctx c = { .op = op, .note = "the PolicyBundle was deleted" };

	c.arena = arena_new();
	row_active_read(state->active, &c.active);
	row_document_read(state->source, &c.source);
	if (b->owner != NULL) {
		bundle_progress_reset(b->owner, &c.active);
		c.spec = stored_json_get(c.arena, b->owner->spec);
		c.note = arena_printf(c.arena, "%s, uid %s, generation %llu", b->owner->id,
		    b->owner->uid, (unsigned long long)b->owner->generation);
		(b->config_map != NULL ? reconcile_config_map : reconcile_url)(&c);
	} else if (is_own_user(&c, c.source.source.user) &&
	    (b->deleted ||
		k8s_informer_status(op->types[KIND_BUNDLE].informer, STR(""), NULL) == OK)) {
		send_command(&c, "bundle source delete", value_object_from(NULL, 0), STR(""));
	}
	arena_free(c.arena);
}
