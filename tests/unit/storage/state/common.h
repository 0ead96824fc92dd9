/* Test fixture: a state machine in a temporary directory, with commands written
 * as JSON. */
#pragma once

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "storage/state/state.h"
#include "unit/harness.h"

static const struct store_options test_options = {
	.map_bytes = 16 << 20,
	.sparse = true,
	.no_sync = true,
};
enum { TEST_QUOTA = 8 << 20 };

struct fixture {
	char *dir;
	struct state *state;
	struct arena *arena; /* holds everything that the test reads */
	uint64_t index;
	int64_t now; /* the leader's clock */
	struct state_results *results; /* of the last entry */
	struct diag diag;
	const char *principal; /* of the next commands; NULL is 1000@1 */
};

static inline void
fixture_open(struct fixture *f)
{
	if (state_open(f->dir, &test_options, &f->state, &f->diag) != OK)
		fail_msg("open: %s", f->diag.text);
}

static inline struct fixture *
fixture_new(void)
{
	const char *base = getenv("TMPDIR");
	struct fixture *f = mem_zalloc(sizeof(*f));
	struct buf path = { 0 };

	buf_printf(&path, "%s/regent-state-XXXXXX", base == NULL ? "/tmp" : base);
	(void)buf_cstr(&path);
	assert_non_null(mkdtemp(path.data));
	f->dir = buf_take(&path);
	f->arena = arena_new();
	f->now = 1000 * NS_PER_S;
	fixture_open(f);
	return f;
}

static inline void
fixture_free(struct fixture *f)
{
	state_results_free(f->results);
	state_close(f->state);
	assert_int_equal(file_remove_tree(f->dir, NULL), OK);
	mem_free(f->dir);
	arena_free(f->arena);
	mem_free(f);
}

static inline int
setup(void **state)
{
	*state = fixture_new();
	return 0;
}

static inline int
teardown(void **state)
{
	fixture_free(*state);
	return 0;
}

PRINTF_LIKE(2, 3)
static inline struct value
json(struct fixture *f, const char *fmt, ...)
{
	struct buf text = { 0 };
	struct value v;
	va_list ap;

	va_start(ap, fmt);
	buf_vprintf(&text, fmt, ap);
	va_end(ap);
	if (value_from_json(f->arena, buf_str(&text), NULL, &v, &f->diag) != OK)
		fail_msg("%s: %s", buf_cstr(&text), f->diag.text);
	buf_fini(&text);
	return v;
}

/* Splits an argument "region" such as "eu/shop" into a region and a namespace. */
static inline struct value
with_scope(struct fixture *f, struct value args)
{
	struct scope scope = scope_parse(wire_str_or(args, "region", STR("")));

	if (scope.namespace.len == 0)
		return args;
	args = value_object_with(f->arena, args, value_string_c("region"),
	    value_string(scope.region));
	return value_object_with(f->arena, args, value_string_c("namespace"),
	    value_string(scope.namespace));
}

/* Encodes a command in the fixture's arena. */
static inline struct str
command(struct fixture *f, enum state_command_kind kind, struct value args, struct str body,
    const char *client, uint64_t seq)
{
	struct state_command c = { .kind = kind,
		.args = with_scope(f, args),
		.body = body,
		.principal = str_from_c(f->principal != NULL ? f->principal : "1000@1"),
		.client = str_from_c(client),
		.seq = seq };
	struct buf bytes = { 0 };
	struct str copy;

	if (state_command_encode(&c, &bytes, &f->diag) != OK)
		fail_msg("encode: %s", f->diag.text);
	copy = str_from(arena_memdup(f->arena, bytes.data, bytes.len), bytes.len);
	buf_fini(&bytes);
	return copy;
}

/* Encodes an entry with these commands. */
static inline struct str
entry(struct fixture *f, const struct str commands[], size_t n)
{
	struct state_batch batch = { 0 };
	struct buf bytes = { 0 };
	struct str copy;

	for (size_t i = 0; i < n; i++)
		assert_true(state_batch_add(&batch, commands[i]));
	state_batch_finish(&batch, f->now, TEST_QUOTA, &bytes);
	assert_int_equal(bytes.len % 8, 0);
	copy = str_from(arena_memdup(f->arena, bytes.data, bytes.len), bytes.len);
	buf_fini(&bytes);
	state_batch_fini(&batch);
	return copy;
}

/* Applies and commits one entry. */
static inline enum err
apply_and_commit(struct state *state, uint64_t index, uint64_t term, struct str bytes,
    struct state_results **ret_results, struct diag *diag)
{
	enum err e = state_apply(state, index, term, bytes, ret_results, diag);

	return e == OK ? state_commit(state, diag) : e;
}

static inline void
apply_entry(struct fixture *f, struct str bytes)
{
	state_results_free(f->results);
	f->results = NULL;
	f->now += NS_PER_S;
	if (apply_and_commit(f->state, ++f->index, 1, bytes, &f->results, &f->diag) != OK)
		fail_msg("apply: %s", f->diag.text);
	assert_false(f->results->skipped);
}

/* Applies one command in its own entry and returns its result. */
static inline const struct state_result *
apply_body(struct fixture *f, enum state_command_kind kind, struct value args, struct str body)
{
	struct str c = command(f, kind, args, body, "", 0);

	apply_entry(f, entry(f, &c, 1));
	assert_int_equal(f->results->n, 1);
	return &f->results->items[0];
}

static inline const struct state_result *
apply(struct fixture *f, enum state_command_kind kind, struct value args)
{
	return apply_body(f, kind, args, STR(""));
}

/* Applies a command that must succeed. */
static inline void
does(struct fixture *f, enum state_command_kind kind, struct value args)
{
	const struct state_result *r = apply(f, kind, args);

	if (r->code != OK)
		fail_msg("%s: %s %s", state_command_name(kind), err_name(r->code), r->text);
}

static inline struct state_view *
view_of(struct fixture *f)
{
	struct state_view *view;

	assert_int_equal(state_view_open(f->state, &view, &f->diag), OK);
	return view;
}

static inline struct state_status
status_of(struct fixture *f)
{
	struct state_view *view = view_of(f);
	struct state_status status;

	assert_int_equal(state_status(view, &status, NULL), OK);
	state_view_close(view);
	return status;
}

static inline void
assert_same_status(const struct state_status *a, const struct state_status *b)
{
	assert_int_equal(a->index, b->index);
	assert_int_equal(a->revision, b->revision);
	assert_int_equal(a->timeline, b->timeline);
	assert_int_equal(a->time, b->time);
	assert_int_equal(a->rows, b->rows);
	assert_int_equal(a->bytes, b->bytes);
	assert_string_equal(a->hash, b->hash);
}

/* Returns a row, or undefined if it does not exist. */
static inline struct value
row_of(struct fixture *f, enum state_table table, const char *key)
{
	struct state_view *view = view_of(f);
	struct value row = VALUE_UNDEF;
	enum err e = state_get(view, table, str_from_c(key), f->arena, &row, &f->diag);

	assert_true(e == OK || e == ERR_NOTFOUND);
	state_view_close(view);
	return row;
}

static inline uint64_t
number_of(struct fixture *f, enum state_table table, const char *key, const char *field)
{
	return wire_u64_or(row_of(f, table, key), field, UINT64_MAX);
}

static inline void
assert_text(struct value object, const char *field, const char *want)
{
	struct str is = wire_str_or(object, field, STR("(none)"));

	if (!str_eq_c(is, want))
		fail_msg("%s: " STR_FMT ", want %s", field, STR_ARG(is), want);
}

#define CHECKOUT "eu/production/deployment/checkout"
#define PAYMENTS "eu/production/circuit/payments"

static inline void
put_target(struct fixture *f, const char *key, int min, int max)
{
	does(f, STATE_PUT_TARGET,
	    json(f, "{\"key\":\"%s\",\"spec\":{\"min\":%d,\"max\":%d}}", key, min, max));
}

static inline void
put_circuit(struct fixture *f, const char *key)
{
	does(f, STATE_PUT_CIRCUIT,
	    json(f, "{\"key\":\"%s\",\"spec\":{\"service\":\"payments\"}}", key));
}

/* Uploads `size` bytes of `c` and returns their SHA-256. */
static inline const char *
upload(struct fixture *f, char c, size_t size)
{
	char *bytes = arena_alloc(f->arena, size);
	char *hex = arena_alloc(f->arena, SHA256_HEX_SIZE);

	memset(bytes, c, size);
	sha256_hex(bytes, size, hex);
	for (size_t at = 0; at < size; at += STATE_CHUNK_SIZE) {
		struct str piece = str_from(bytes + at, MIN(size - at, (size_t)STATE_CHUNK_SIZE));

		assert_int_equal(apply_body(f, STATE_PUT_CHUNK,
				     json(f, "{\"sha256\":\"%s\",\"chunk\":%zu}", hex,
					 at / STATE_CHUNK_SIZE),
				     piece)
				     ->code,
		    OK);
	}
	return hex;
}

static inline void
push(struct fixture *f, const char *region, char c, bool activate)
{
	does(f, STATE_PUSH_BUNDLE,
	    json(f,
		"{\"region\":\"%s\",\"sha256\":"
		"\"%s\",\"size\":1000,\"activate\":%s,\"note\":\"%c\"}",
		region, upload(f, c, 1000), activate ? "true" : "false", c));
}

/* Uploads `json` as a document and returns the result. */
static inline const struct state_result *
put_document(struct fixture *f, const char *region, const char *path, const char *text,
    const char *more)
{
	char hex[SHA256_HEX_SIZE];
	size_t size = strlen(text);

	sha256_hex(text, size, hex);
	assert_int_equal(apply_body(f, STATE_PUT_CHUNK,
			     json(f, "{\"sha256\":\"%s\",\"chunk\":0}", hex), str_from_c(text))
			     ->code,
	    OK);
	return apply(f, STATE_PUT_DATA,
	    json(f,
		"{\"region\":\"%s\","
		"\"path\":\"%s\",\"sha256\":\"%s\",\"size\":%zu%s}",
		region, path, hex, size, more));
}

static inline void
puts_document(struct fixture *f, const char *region, const char *path, const char *text)
{
	const struct state_result *r = put_document(f, region, path, text, "");

	if (r->code != OK)
		fail_msg("%s %s: %s", region, path, r->text);
}

/* Adds the fields that name the active bundles of its object to a decision. */
static inline struct value
with_layers(struct fixture *f, struct value decision)
{
	struct scope scope = scope_parse(wire_str_or(decision, "key", STR("")));
	VEC(struct value) layers = { 0 }, activations = { 0 };
	uint64_t latest = 0;

	for (int level = LEVEL_GLOBAL; level >= LEVEL_NAMESPACE; level--) {
		const char *name = scope_text(f->arena,
		    scope_outer(scope, (enum scope_level)level));
		struct row_active active;

		row_active_read(row_of(f, STATE_TABLE_ACTIVE, name), &active);
		if (active.version == 0)
			continue;
		avec_push(f->arena, &layers,
		    ROW_WRITE(f->arena, layer, .scope = value_string_c(name),
			.version = wire_u64(f->arena, active.version),
			.sha256 = value_string(active.sha256)));
		avec_push(f->arena, &activations, wire_u64(f->arena, active.activation));
		latest = MAX(latest, active.activation);
	}
	return ROW_REWRITE(f->arena, decision, decision, .activation = wire_u64(f->arena, latest),
	    .activations = layers.n > 1 ? value_array(activations.items, layers.n) : VALUE_UNDEF,
	    .layers = layers.n > 0 ? value_array(layers.items, layers.n) : VALUE_UNDEF);
}

/* Collects a backup in memory. */
static inline enum err
backup_sink(const void *p, size_t len, void *data, struct diag *diag)
{
	UNUSED(diag);
	buf_add(data, p, len);
	return OK;
}

static inline struct str
backup_of(struct fixture *f, struct state_backup *ret)
{
	struct state_view *view = view_of(f);
	struct buf file = { 0 };
	struct str copy;

	if (state_backup(view, STR("c0ffee"), backup_sink, &file, ret, &f->diag) != OK)
		fail_msg("backup: %s", f->diag.text);
	state_view_close(view);
	assert_int_equal(file.len, ret->bytes);
	copy = str_from(arena_memdup(f->arena, file.data, file.len), file.len);
	buf_fini(&file);
	return copy;
}

static inline enum err
verify_backup(struct fixture *f, struct str file)
{
	return state_verify_backup(file, &(struct format_addition){ 0 }, &f->diag);
}

static inline const struct state_result *
restore_backup(struct fixture *f, struct str file)
{
	char hex[SHA256_HEX_SIZE];

	sha256_hex(file.p, file.len, hex);
	for (size_t at = 0; at < file.len; at += STATE_CHUNK_SIZE)
		assert_int_equal(apply_body(f, STATE_PUT_CHUNK,
				     json(f, "{\"sha256\":\"%s\",\"chunk\":%zu}",
					 STATE_RESTORE_BLOB, at / STATE_CHUNK_SIZE),
				     str_from(file.p + at,
					 MIN(file.len - at, (size_t)STATE_CHUNK_SIZE)))
				     ->code,
		    OK);
	return apply(f, STATE_RESTORE_BACKUP,
	    json(f,
		"{\"sha256\":\"%s\","
		"\"size\":%zu,\"restore_roles\":true}",
		hex, file.len));
}

static inline void
must_restore(struct fixture *f, struct str file)
{
	const struct state_result *r = restore_backup(f, file);
	struct state_view *view;

	if (r->code != OK)
		fail_msg("restore: %s", r->text);
	view = view_of(f);
	assert_int_equal(state_verify(view, &f->diag), OK);
	state_view_close(view);
}
