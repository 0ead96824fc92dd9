/* A bundle is checked on a worker before anything of it is proposed: it must
 * read, compile, stay within its roots, define what it is to decide, and pass
 * its own tests. Only then its pieces go through the log, and last the command
 * that makes them a version. Two pushes of the same bytes share the pieces.
 *
 * Before it decides, now or later, it is tried on the live input (trial.h). What that
 * finds is told, and keeps nothing from being done; but who is `careful` hears of it
 * first, and nothing is done. A rollback waits for nothing. */
#include <stdio.h>

#include "controller/bundles/dry_run.h"
#include "controller/bundles/internal.h"
#include "controller/bundles/validate.h"
#include "controller/replica/blob_upload.h"
#include "controller/rpc/typo_check.h"

enum {
	CHANGE_PERCENT = 50, /* a number that changes by more is told */
	TRIAL_MS_MAX = 10000,
};

struct push {
	struct bundle_service *service;
	struct request *request;
	struct push_args args;
	uint64_t source_revision; /* of the polled source, or 0 */
	struct str bytes; /* the archive */
	char sha256[SHA256_HEX_SIZE];
	struct vet vet;
	struct value files; /* names, for people */
	struct value queried; /* see trial.h */
	struct value found; /* by its trial; undefined = nothing */
	bool in_steps; /* whatever the region's rules are, which are: */
	struct value release; /* undefined = it decides at once */
};

static void
push_free(void *data)
{
	struct push *push = data;

	vet_fini(&push->vet);
}

/* -- on a worker ----------------------------------------------------------------- */

static void
push_list_files(struct push *push, const struct bundle *bundle)
{
	struct arena *arena = push->request->arena;
	struct value *files = arena_array(arena, bundle->n_sources,
	    sizeof(*files));
	size_t i;

	for (i = 0; i < bundle->n_sources; i++)
		files[i] = value_string_c(arena_strdup(arena,
		    bundle->sources[i].file));
	push->files = value_array(files, bundle->n_sources);
}

/* What the region's policies will see as data.external. */
static enum err
push_external(struct push *push, struct arena *arena, struct value *ret,
    struct diag *diag)
{
	char digest[SHA256_HEX_SIZE];
	struct state_view *view;
	enum err e = replica_open_view(push->request->replica, &view, diag);

	if (e != OK)
		return e;
	e = state_external(view, push->request->routing.region, arena, ret,
	    digest, diag);
	state_view_close(view);
	return e;
}

/* The keys of the region, and those of all. */
static enum err
push_keys(struct push *push, struct arena *arena, struct value *ret_own,
    struct value *ret_all, struct diag *diag)
{
	const struct state_list_query own = {
		.region = push->request->routing.region };
	const struct state_list_query all = { .region = STR("*") };
	struct state_view *view;
	enum err e = replica_open_view(push->request->replica, &view, diag);

	if (e != OK)
		return e;
	e = state_list(view, STATE_TABLE_KEY, &own, arena, ret_own, diag);
	if (e == OK)
		e = state_list(view, STATE_TABLE_KEY, &all, arena, ret_all,
		    diag);
	state_view_close(view);
	return e;
}

static enum err
read_signed(struct arena *arena, struct str bytes, struct value keys,
    struct bundle *ret, struct diag *diag)
{
	enum err e = ERR_REFUSED;

	for (uint32_t i = 0; e != OK && i < keys.len; i++) {
		struct bundle_verifier verifier = { NULL };
		const struct bundle_how how = { .verifier = &verifier };
		struct row_key key;

		row_key_read(keys.items[i], &key);
		verifier.alg = arena_strndup(arena, key.alg.p, key.alg.len);
		verifier.key = key.pem;
		e = bundle_read_archive_how(arena, bytes, &how, ret, diag);
	}
	return e;
}

/* Where there are keys, one of them has signed the bundle. */
static enum err
push_read(struct push *push, struct arena *arena, struct bundle *ret,
    struct diag *diag)
{
	struct value own, all;
	struct diag inner = { 0 };
	enum err e = push_keys(push, arena, &own, &all, diag);

	if (e != OK)
		return e;
	if (own.len == 0 && all.len == 0)
		return bundle_read_archive(arena, push->bytes, ret, diag);
	if (read_signed(arena, push->bytes, own, ret, &inner) == OK ||
	    read_signed(arena, push->bytes, all, ret, &inner) == OK)
		return OK;
	return err_set(diag, ERR_REFUSED, "no key of this region has signed "
	    "the bundle (%s): regent build --signing-key makes an archive with "
	    "a signature, regent signing-key list names the keys", inner.text);
}

/* What may be a mistake, though it can be done: most likely the region's name is
 * misspelt; and what nothing decides stays as it is, which nobody may see for long. */
static void
push_note(struct push *push, struct arena *arena, const struct bundle *bundle)
{
	struct request *request = push->request;
	struct str region = request->routing.region;
	const struct {
		bool decided;
		enum state_table table;
		const char *what, *package;
	} kinds[] = {
		{ push->vet.scales, STATE_TABLE_TARGET, "targets",
		    bundle->scaling },
		{ push->vet.breaks, STATE_TABLE_CIRCUIT, "circuits",
		    bundle->circuit },
	};
	struct state_view *view;

	if (str_eq_c(region, "*") ||
	    replica_open_view(request->replica, &view, NULL) != OK)
		return;
	if (!push->args.new_region &&
	    !region_is_in_use(view, arena, region) &&
	    region_is_in_use(view, arena, STR("")))
		request_add_note(request, "region " STR_FMT " has no target, circuit or agent yet, "
		    "but others have: is that its name?", STR_ARG(region));
	for (size_t i = 0; i < ARRAY_LEN(kinds); i++)
		if (!kinds[i].decided && region_has_row(view, arena,
		    kinds[i].table, region))
			request_add_note(request, "region "
			    STR_FMT " has %s, and the bundle no %s: nothing "
			    "decides them", STR_ARG(region), kinds[i].what,
			    kinds[i].package);
	state_view_close(view);
}

static enum err
read_rules(struct state_view *view, const struct row_active *active,
    struct arena *arena, struct value *ret, struct diag *diag)
{
	struct buf archive = { 0 };
	struct bundle bundle;
	struct row_bundle_settings regent;
	struct row_data data;
	uint64_t size;
	enum err e = state_bundle_read(view, active->sha256, 0, STATE_BUNDLE_MAX,
	    &archive, &size, diag);

	if (e == OK)
		e = bundle_read_archive(arena, buf_str(&archive), &bundle, diag);
	if (e == OK) {
		row_data_read(bundle.data, &data);
		row_bundle_settings_read(data.regent, &regent);
		*ret = value_copy(arena, regent.release);
	}
	buf_fini(&archive);
	return e;
}

/* Those by which the region's bundles go out: the one that decides has them in
 * data.regent.release. Undefined where it has none, or where there is nothing by which
 * two versions could be compared. */
static enum err
find_rules(const struct replica *replica, struct str region,
    struct arena *arena, struct value *ret, struct diag *diag)
{
	struct value row = VALUE_UNDEF;
	struct state_view *view;
	struct row_active active;
	enum err e = replica_open_view(replica, &view, diag);

	if (e != OK)
		return e;
	*ret = VALUE_UNDEF;
	e = state_get(view, STATE_TABLE_ACTIVE, region, arena, &row, diag);
	row_active_read(row, &active);
	if (e == OK && !str_eq_c(region, "*") &&
	    region_has_object(view, arena, region))
		e = read_rules(view, &active, arena, ret, diag);
	state_view_close(view);
	return e == ERR_NOTFOUND ? OK : e;
}

/* Does it decide at once? */
static void
push_find_rules(struct push *push)
{
	struct request *request = push->request;
	struct diag diag = { 0 };

	if (find_rules(request->replica, request->routing.region,
		request->arena, &push->release, &diag) != OK)
		vet_refuse_diag(&push->vet, &diag);
	else if (push->in_steps && !value_defined(push->release))
		push->release = value_object_from(NULL, 0);
}

/* The client waits for the rest, too. */
static void
push_try(struct push *push, const struct bundle *bundle)
{
	struct request *request = push->request;
	const struct trial trial = {
		.rt = push->service->rt,
		.replica = request->replica,
		.windows = push->service->windows,
		.region = request->routing.region,
		.bundle = bundle,
		.sha256 = push->sha256,
		.percent = push->args.change == UINT64_MAX ? CHANGE_PERCENT :
		    (unsigned)MIN(push->args.change, (uint64_t)INT32_MAX),
		.ms = MIN((request_remaining_ms(request) + 1) / 2,
		    (unsigned)TRIAL_MS_MAX),
		.queried = push->queried,
	};

	push->found = trial_run(&trial, request->arena);
}

static void
push_check(void *data)
{
	struct push *push = data;
	struct arena *arena = arena_new();
	struct value external;
	struct bundle bundle;
	struct diag diag = { 0 };

	/* Others, who still wait, are next. */
	if (clock_mono_ns() > push->request->forwarding.deadline_ns) {
		vet_refuse(&push->vet, ERR_TIMEOUT, "nobody waits for it");
		arena_free(arena);
		return;
	}
	sha256_hex(push->bytes.p, push->bytes.len, push->sha256);
	if (push_read(push, arena, &bundle, &diag) != OK ||
	    push_external(push, arena, &external, &diag) != OK) {
		vet_refuse_diag(&push->vet, &diag);
	} else {
		push_list_files(push, &bundle);
		vet_bundle(&push->vet, arena, &bundle, external);
		if (push->vet.code == OK)
			push_note(push, arena, &bundle);
		if (push->vet.code == OK &&
		    push->args.activate.tag != VALUE_FALSE) {
			push_find_rules(push);
			push_try(push, &bundle);
		}
	}
	arena_free(arena);
}

/* A version that is there. Where it is not, the state says so. */
static void
push_try_version(void *data)
{
	struct push *push = data;
	struct request *request = push->request;
	struct arena *arena = arena_new();
	struct buf archive = { 0 };
	struct row_version version;
	struct state_view *view;
	struct bundle bundle;
	struct value row;
	uint64_t size;
	enum err e = replica_open_view(request->replica, &view, NULL);

	if (e == OK) {
		e = state_get(view, STATE_TABLE_VERSION, str_from_c(
		    arena_printf(arena, STR_FMT "/%llu",
		    STR_ARG(request->routing.region),
		    (unsigned long long)push->args.version)), arena, &row,
		    NULL);
		row_version_read(e == OK ? row : VALUE_UNDEF, &version);
		if (e == OK)
			e = state_bundle_read(view, version.sha256, 0,
			    STATE_BUNDLE_MAX, &archive, &size, NULL);
		state_view_close(view);
	}
	if (e == OK && bundle_read_archive(arena, buf_str(&archive), &bundle,
	    NULL) == OK) {
		sha256_hex(archive.data, archive.len, push->sha256);
		push_try(push, &bundle);
	}
	push_find_rules(push);
	buf_fini(&archive);
	arena_free(arena);
}

/* -- on the loop -------------------------------------------------------------------- */

static void
push_refused(struct push *push, enum err e, const struct state_result *result)
{
	if (e != OK)
		request_fail(push->request, e, "%s", err_text(e));
	else
		request_fail(push->request, result->code, "%s", result->text);
}

static struct value
with_found(const struct push *push, struct value result)
{
	return !value_defined(push->found) ? result : value_object_with(
	    push->request->arena, result, value_string_c("trial"), push->found);
}

/* Who is careful says then whether it is to be done all the same. */
static bool
push_waits(const struct push *push)
{
	if (!push->args.careful || !value_defined(push->found))
		return false;
	request_done(push->request, with_found(push,
	    value_object_from(NULL, 0)), 0);
	return true;
}

static void
push_version_done(enum err e, const struct state_result *result, void *data)
{
	struct push *push = data;
	struct row_result done;

	row_result_read(e == OK ? result->value : VALUE_UNDEF, &done);
	if (done.step.len != 0)
		request_add_note(push->request, "version %llu goes out in steps: rollout "
		    "status says how it compares",
		    (unsigned long long)done.version);
	if (e != OK || result->code != OK)
		push_refused(push, e, result);
	else
		request_done(push->request, with_found(push, result->value),
		    result->revision);
}

static void
push_uploaded(enum err e, const struct state_result *result, void *data)
{
	struct push *push = data;
	struct request *request = push->request;
	struct arena *arena = request->arena;
	struct state_command command = {
		.kind = STATE_PUT_BUNDLE,
		.principal = request->principal,
		.client = request->client,
		.seq = request->seq,
	};
	struct diag diag = { 0 };

	if (e != OK || result->code != OK) {
		push_refused(push, e, result);
		return;
	}
	command.args = wire_object(arena, ARGS_FIELDS(put_bundle,
	    .region = value_string(request->routing.region),
	    .sha256 = value_string_c(push->sha256),
	    .size = wire_u64(arena, push->bytes.len),
	    .files = push->files,
	    .if_revision = push->args.if_revision,
	    .note = wire_text(push->args.note),
	    .from = wire_text(push->args.from),
	    .activate = value_bool(push->args.activate.tag != VALUE_FALSE),
	    .release = push->release,
	    .pull = push->source_revision == 0 ? VALUE_UNDEF :
		wire_u64(arena, push->source_revision)));
	if (replica_submit(request->replica, &command, push_version_done, push,
	    &diag) != OK)
		request_fail_diag(request, &diag);
}

#define DRY_RUN_ARGS(FIELD) \
	FIELD(dry_run, BOOL, OPTIONAL, "validate only; change nothing")
WIRE_STRUCT(dry_run_args, DRY_RUN_ARGS)

/* Responds with the findings if the client requested a dry run. Returns true if
 * it did. */
static bool
finish_dry_run(const struct push *push)
{
	struct request *request = push->request;
	struct dry_run_args args;

	dry_run_args_read(request->args, &args);
	if (!args.dry_run)
		return false;
	request_done(request, with_found(push, wire_object(request->arena,
	    (struct wire_field[]){ { "valid", value_bool(true) },
		{ "stored", value_bool(false) },
		{ "sha256", value_string_c(push->sha256) },
		{ NULL, VALUE_UNDEF } })), 0);
	return true;
}

/* Is there anything that the client must hear first? Then it is answered. */
static bool
push_ends(struct push *push)
{
	struct request *request = push->request;

	if (push->vet.code == OK && value_defined(push->release) &&
	    !replica_members_support(request->replica, STATE_ENTRY_ROLLOUT))
		vet_refuse(&push->vet, ERR_REFUSED, "a member has an older version, "
		    "which lets no bundle go out in steps: install this one there "
		    "first");
	if (push->vet.code == OK)
		return finish_dry_run(push) || push_waits(push);
	log_info("bundle of " STR_FMT " refused: %s", STR_ARG(request->principal),
	    buf_cstr(&push->vet.why));
	request_fail(request, push->vet.code, "%s", buf_cstr(&push->vet.why));
	return true;
}

static void
push_checked(void *data)
{
	struct push *push = data;
	struct request *request = push->request;

	if (push_ends(push))
		return;
	blob_upload_start(request->replica, request->arena, request->principal,
	    &(struct blob_range){ push->sha256, push->bytes, 0 },
	    push_uploaded, push);
}

static void
push_activated(void *data)
{
	struct push *push = data;
	struct request *request = push->request;
	bool in_steps = value_defined(push->release);
	struct state_command command = {
		.kind = in_steps ? STATE_START_ROLLOUT : STATE_ACTIVATE,
		.args = wire_object(request->arena, ARGS_FIELDS(start_rollout,
		    .region = wire_text(request->routing.region),
		    .version = wire_u64(request->arena, push->args.version),
		    .release = push->release,
		    .if_revision = push->args.if_revision,
		    .note = wire_text(push->args.note))),
		.principal = request->principal,
		.client = request->client,
		.seq = request->seq,
	};
	struct diag diag = { 0 };

	if (!push_ends(push) && replica_submit(request->replica, &command,
	    push_version_done, push, &diag) != OK)
		request_fail_diag(request, &diag);
}

/* Has a worker begin. */
static void
push_start(struct bundle_service *service, struct request *request,
    bool in_steps, uint64_t source_revision, net_fn *run, net_fn *done)
{
	struct push *push = arena_zalloc(request->arena, sizeof(*push));
	enum err e;

	push->service = service;
	push->request = request;
	push->args = get_push_args(request);
	push->source_revision = source_revision;
	push->bytes = request->body;
	push->found = push->release = VALUE_UNDEF;
	push->in_steps = in_steps;
	IGNORE_RESULT(prometheus_latest(service->prometheus, request->arena,
	    &push->queried));
	vet_init(&push->vet);
	request->data = push;
	request->data_free = push_free;
	e = net_pool_submit(service->rt->background_pool, run, done, push);
	if (e != OK)
		request_fail(request, e, "%s", err_text(e));
}

/* {region, version, note, if_revision} */
static void
activate(struct bundle_service *service, struct request *request, bool in_steps)
{
	struct diag diag = { 0 };
	enum err e = request_require(request->routing.region, "region", &diag);

	if (e == OK && get_push_args(request).version == 0)
		e = err_set(&diag, ERR_INVAL, "field \"version\" is missing");
	if (e != OK) {
		request_fail_diag(request, &diag);
		return;
	}
	bundle_note_source(request);
	push_start(service, request, in_steps, 0, push_try_version,
	    push_activated);
}

static void
push_activate(struct request *request)
{
	activate(request->service, request, false);
}

void
bundle_start_rollout(struct bundle_service *service, struct request *request)
{
	activate(service, request, true);
}

void
bundle_note_source(struct request *request)
{
	struct str region = request->routing.region;
	struct row_document pull;
	struct state_view *view;
	struct value row = VALUE_UNDEF;

	if (replica_open_view(request->replica, &view, NULL) != OK)
		return;
	if (state_get(view, STATE_TABLE_PULL, region, request->arena, &row,
	    NULL) == OK) {
		row_document_read(row, &pull);
		request->note = arena_printf(request->arena, "region " STR_FMT
		    " pulls its bundle: this one decides until there is a new "
		    "one at " STR_FMT "; bundle source set --stop ends that",
		    STR_ARG(region), STR_ARG(pull.pull.url));
	}
	state_view_close(view);
}

/* {region, activate, note, from}, and the archive as body. */
void
bundle_push(struct bundle_service *service, struct request *request,
    uint64_t source_revision)
{
	struct diag diag = { 0 };
	struct str region = request->routing.region;
	enum err e;

	e = request_require(region, "region", &diag);
	if (e == OK)
		e = state_name_check(region, "region", true, &diag);
	if (e == OK && request->body.len == 0)
		e = err_set(&diag, ERR_INVAL, "no bundle came with it");
	if (e == OK && request->body.len > STATE_BUNDLE_MAX)
		e = err_set(&diag, ERR_LIMIT, "larger than %d bytes",
		    STATE_BUNDLE_MAX);
	if (e == OK)
		e = typo_check_region(request, region, &diag);
	if (e != OK) {
		request_fail_diag(request, &diag);
		return;
	}
	if (source_revision == 0)
		bundle_note_source(request);
	push_start(service, request, false, source_revision, push_check,
	    push_checked);
}

static void
run_bundle_push(struct request *request)
{
	bundle_push(request->service, request, 0);
}

const struct rpc_command push_commands[] = {
	{ "bundle push", ROW_AUTHOR, SCOPE_REGION, ROUTE_LEADER,
	    run_bundle_push, push_args_specs },
	{ "bundle activate", ROW_AUTHOR, SCOPE_REGION, ROUTE_LEADER,
	    push_activate, push_args_specs },
	{ NULL },
};
