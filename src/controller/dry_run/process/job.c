/* Carries a job into the dry-run process. One function handles both directions, so the read order
 * always matches the write order. The encoding is a flat array of values. */
#include "controller/dry_run/process/job.h"

struct codec {
	struct arena *arena;
	bool is_reading;
	VEC(struct value) items;
	size_t at;
};

/* No value that a job carries is null. */
static void
codec_value(struct codec *c, struct value *v)
{
	if (!c->is_reading) {
		avec_push(c->arena, &c->items, value_defined(*v) ? *v : VALUE_NIL);
		return;
	}
	MUST(c->at < c->items.n);
	*v = c->items.items[c->at++];
	if (v->tag == VALUE_NULL)
		*v = VALUE_UNDEF;
}

static int64_t
codec_number(struct codec *c, int64_t n)
{
	struct value v = value_int(n);

	codec_value(c, &v);
	MUST(value_to_int64(v, &n));
	return n;
}

/* Works for a member of any integer, boolean or enum type. */
#define CODEC_NUMBER(c, member) ((member) = (typeof(member))codec_number(c, (int64_t)(member)))

/* Handles the length of a VEC, and gives one that is read zeroed items. */
#define CODEC_LENGTH(c, vec) \
	do { \
		CODEC_NUMBER(c, (vec).n); \
		if ((c)->is_reading) { \
			(vec).cap = (vec).n + 1; \
			(vec).items = arena_zalloc((c)->arena, (vec).cap * sizeof(*(vec).items)); \
		} \
	} while (0)

static void
codec_str(struct codec *c, struct str *text)
{
	struct value v = value_string(text->len == 0 ? STR("") : *text);

	codec_value(c, &v);
	if (c->is_reading)
		*text = value_str(v);
}

static void
codec_scope(struct codec *c, struct scope *scope)
{
	codec_str(c, &scope->region);
	codec_str(c, &scope->namespace);
}

static void
codec_bundle(struct codec *c, struct catalog_bundle *bundle)
{
	codec_scope(c, &bundle->scope);
	CODEC_NUMBER(c, bundle->version);
	CODEC_NUMBER(c, bundle->activation);
	codec_str(c, &bundle->sha256);
}

static void
codec_catalog(struct codec *c, struct catalog *catalog)
{
	CODEC_LENGTH(c, catalog->bundles);
	for (size_t i = 0; i < catalog->bundles.n; i++)
		codec_bundle(c, &catalog->bundles.items[i]);
	CODEC_LENGTH(c, catalog->documents);
	for (size_t i = 0; i < catalog->documents.n; i++) {
		struct catalog_document *document = &catalog->documents.items[i];

		codec_scope(c, &document->scope);
		codec_str(c, &document->path);
		codec_str(c, &document->sha256);
		CODEC_NUMBER(c, document->is_stale);
		CODEC_NUMBER(c, document->size);
	}
}

static void
codec_policies(struct codec *c, struct dry_run_job *job)
{
	for (int side = 0; side < SIDES; side++)
		codec_catalog(c, &job->catalogs[side]);
	CODEC_LENGTH(c, job->rollouts.list);
	for (size_t i = 0; i < job->rollouts.list.n; i++)
		codec_bundle(c, &job->rollouts.list.items[i]);
	CODEC_LENGTH(c, job->variants);
	for (size_t i = 0; i < job->variants.n; i++) {
		struct dry_run_variant *variant = &job->variants.items[i];
		const int64_t rollout = codec_number(c,
		    variant->rollout == NULL ? -1 : variant->rollout - job->rollouts.list.items);

		variant->rollout = rollout < 0 ? NULL : &job->rollouts.list.items[rollout];
		codec_scope(c, &variant->scope);
		CODEC_NUMBER(c, variant->is_affected);
	}
	CODEC_LENGTH(c, job->inner_readers);
	for (size_t i = 0; i < job->inner_readers.n; i++)
		codec_scope(c, &job->inner_readers.items[i]);
}

static void
codec_rows(struct codec *c, struct dry_run_rows *rows)
{
	CODEC_NUMBER(c, rows->is_edited);
	CODEC_NUMBER(c, rows->is_new);
	codec_value(c, &rows->sides[BEFORE]);
	if (rows->is_edited)
		codec_value(c, &rows->sides[AFTER]);
	else
		rows->sides[AFTER] = rows->sides[BEFORE];
}

static void
codec_size(struct codec *c, struct size_change *size)
{
	codec_str(c, &size->key);
	codec_value(c, &size->row);
	codec_value(c, &size->spec);
	CODEC_NUMBER(c, size->override);
	CODEC_NUMBER(c, size->size);
	CODEC_NUMBER(c, size->author_level);
	CODEC_NUMBER(c, size->reads_peers);
	CODEC_NUMBER(c, size->is_rollback);
	CODEC_NUMBER(c, size->has_dry_run);
}

static void
codec_peers(struct codec *c, struct budget_peers *peers)
{
	CODEC_NUMBER(c, peers->is_read);
	CODEC_LENGTH(c, peers->list);
	for (size_t i = 0; i < peers->list.n; i++) {
		struct budget_peer *peer = &peers->list.items[i];
		struct value claim = budget_claim_value(c->arena, &peer->claim);

		codec_str(c, &peer->key);
		codec_value(c, &peer->row);
		codec_value(c, &claim);
		if (c->is_reading && value_defined(claim))
			peer->claim = budget_claim_parse(c->arena, claim);
	}
}

/* The error of a server need not be UTF-8, which MessagePack requires and JSON repairs. */
static void
codec_queried(struct codec *c, struct value *queried)
{
	struct buf json = { 0 };
	struct str text;

	if (value_defined(*queried))
		value_to_json(*queried, JSON_COMPACT, &json);
	utf8_sanitize((char *)buf_cstr(&json));
	text = buf_move(c->arena, &json);
	codec_str(c, &text);
	if (c->is_reading && text.len != 0)
		MUST(value_from_json(c->arena, text, NULL, queried, NULL) == OK);
}

static void
codec_job(struct codec *c, struct dry_run_job *job)
{
	CODEC_NUMBER(c, job->kind);
	codec_scope(c, &job->scope);
	CODEC_NUMBER(c, job->now_ns);
	CODEC_NUMBER(c, job->period_ns);
	CODEC_NUMBER(c, job->work_ms);
	CODEC_NUMBER(c, job->first_hidden_level);
	codec_policies(c, job);
	CODEC_NUMBER(c, job->changes_bundle);
	CODEC_NUMBER(c, job->changes_policy);
	CODEC_NUMBER(c, job->is_unchanged);
	CODEC_NUMBER(c, job->creates_object);
	for (size_t kind = 0; kind < ARRAY_LEN(job->rows); kind++) {
		CODEC_LENGTH(c, job->rows[kind]);
		for (size_t i = 0; i < job->rows[kind].n; i++)
			codec_rows(c, &job->rows[kind].items[i]);
	}
	codec_value(c, &job->circuits);
	codec_queried(c, &job->queried);
	codec_value(c, &job->peaks);
	codec_size(c, &job->size);
	codec_peers(c, &job->peers);
}

static struct value
select_queried(const struct dry_run_job *job, struct arena *arena)
{
	VEC(struct value) keys = { 0 };
	VEC(struct value_pair) pairs = { 0 };

	if (job->queried.tag != VALUE_OBJECT)
		return job->queried;
	if (job->kind == DRY_RUN_SIZE)
		avec_push(arena, &keys, value_string(job->size.key));
	for (size_t i = 0; i < job->rows[ROW_TARGET].n; i++)
		avec_push(arena, &keys,
		    wire_get(job->rows[ROW_TARGET].items[i].sides[BEFORE], "key"));
	for (size_t i = 0; i < job->peers.list.n; i++)
		if (value_defined(job->peers.list.items[i].row))
			avec_push(arena, &keys, value_string(job->peers.list.items[i].key));
	for (size_t i = 0; i < keys.n; i++)
		if (value_defined(keys.items[i]) &&
		    value_defined(value_get(job->queried, keys.items[i])))
			avec_push(arena, &pairs,
			    ((struct value_pair){
				keys.items[i], value_get(job->queried, keys.items[i]) }));
	return value_object_from(pairs.items, pairs.n);
}

void
dry_run_job_encode(const struct dry_run_job *job, struct buf *out)
{
	struct codec codec = { .arena = arena_new() };
	struct dry_run_job copy = *job;

	copy.queried = select_queried(job, codec.arena);
	codec_job(&codec, &copy);
	value_to_msgpack(value_array(codec.items.items, codec.items.n), out);
	arena_free(codec.arena);
}

void
dry_run_job_decode(struct arena *arena, struct str bytes, struct dry_run_job *ret)
{
	const struct msgpack_limits limits = { UINT32_MAX, VALUE_DEPTH_MAX, UINT32_MAX };
	struct codec codec = { .arena = arena, .is_reading = true };
	struct value items;

	MUST(value_from_msgpack(arena, bytes, &limits, &items, NULL) == OK);
	codec.items.items = (struct value *)(uintptr_t)items.items;
	codec.items.n = items.len;
	*ret = (struct dry_run_job){ 0 };
	codec_job(&codec, ret);
}

void
dry_run_job_compare_catalogs(struct dry_run_job *job)
{
	char all[SIDES][SHA256_HEX_SIZE], bundles[SIDES][SHA256_HEX_SIZE];

	for (int side = 0; side < SIDES; side++) {
		struct catalog catalog = job->catalogs[side];

		catalog_digest(&catalog, all[side]);
		catalog.documents.n = 0;
		catalog_digest(&catalog, bundles[side]);
	}
	job->changes_policy = strcmp(all[BEFORE], all[AFTER]) != 0;
	job->changes_bundle = strcmp(bundles[BEFORE], bundles[AFTER]) != 0;
}

void
observed_borrowed(struct pipeline_observed *observed, struct str *ret[OBSERVED_BORROWED])
{
	size_t n = 0;

	ret[n++] = &observed->samples;
	ret[n++] = &observed->graph.caller;
	ret[n++] = &observed->graph.waits_for;
	for (size_t i = 0; i < GRAPH_SLOW_MAX; i++) {
		if (i >= observed->graph.n_slow)
			observed->graph.slow[i].key = STR("");
		ret[n++] = &observed->graph.slow[i].key;
	}
}
