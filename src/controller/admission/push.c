/* Bundle push and activation. A worker verifies the signature and validates the
 * bundle before anything is proposed. The archive then goes through the Raft
 * log in chunks, and a last command turns them into a version. Pushes of
 * identical bytes share their chunks.
 *
 * Activation includes a dry run on live input. A version that does not pass it needs an
 * approval, unless a rollout judges it. A client's version is then refused, and a polled one is
 * stored as held. With `stop_on_difference`, harmless findings are also returned and
 * nothing changes.
 *
 * A push of the active files stores no version, unless it renews their signature (duplicates.h).
 * A rollback only has its signature verified (reactivate.c). */
#include <stdio.h>

#include "controller/admission/document_limit.h"
#include "controller/admission/dry_run.h"
#include "controller/admission/duplicates/duplicates.h"
#include "controller/admission/internal.h"
#include "controller/admission/namespace_bundle.h"
#include "controller/admission/package_clashes.h"
#include "controller/admission/plan/change_access.h"
#include "controller/admission/plan/joint.h"
#include "controller/admission/signature.h"
#include "controller/admission/staging.h"
#include "controller/admission/validate.h"
#include "controller/replica/admission.h"
#include "controller/replica/blob_upload.h"
#include "controller/replica/eval_inputs.h"
#include "controller/rpc/rbac.h"
#include "controller/rpc/typo_check.h"
#include "opa/bundle/folder.h"

/* The cluster format that has the arguments `unchanged` and `duplicates` of a push. */
enum { FORMAT_OF_DUPLICATES = 2 };

struct push {
	struct bundle_service *service;
	struct request *request;
	struct scope scope;
	struct push_args args;
	uint64_t source_revision; /* of the polled source, or 0 */
	bool lacks_folder; /* the polled source states none */
	bool layout_confirmed; /* the polled source's folder is "." or ends with "/." */
	struct str bytes; /* the archive */
	char sha256[SHA256_HEX_SIZE];
	struct str repeated; /* the digest of the last delivery, if that had the same files */
	struct row_active active; /* as it was during the validation */
	enum bundle_match match; /* with the active version */
	bool is_candidate; /* The rollout in progress has these files. */
	struct rollback_search rollback;
	struct signature_proof proof;
	struct validation validation;
	struct format_addition need; /* the newest cluster format that the bundle uses */
	struct value files; /* file names, for display */
	struct value queried; /* latest Prometheus results */
	struct value peaks; /* from recent_peaks_get() */
	struct dry_run_result dry_run;
	bool in_steps; /* roll out in steps even without rollout rules */
	struct staging_plan plan;
};

static void
push_free(void *data)
{
	struct push *push = data;

	validation_fini(&push->validation);
}

/* Returns true if the leader has polled the bundle, or an agent has read it from a ConfigMap. */
static bool
is_from_source(const struct push *push)
{
	return push->source_revision != 0 ||
	    str_starts_with(push->request->principal, STR("agent:"));
}

/* Validation, on a worker */

static void
push_list_files(struct push *push, const struct bundle *bundle)
{
	struct arena *arena = push->request->arena;
	struct value *files = arena_array(arena, bundle->n_sources, sizeof(*files));
	size_t i;

	for (i = 0; i < bundle->n_sources; i++)
		files[i] = value_string_c(arena_strdup(arena, bundle->sources[i].file));
	push->files = value_array(files, bundle->n_sources);
}

static void
push_scan_format(struct push *push, const struct bundle *bundle)
{
	struct str *texts = arena_array(push->request->arena, bundle->n_sources, sizeof(*texts));

	format_scan_bundle_settings(wire_get(bundle->data, "regent"), &push->need);
	/* Tests count too, because the leader runs them again whenever a document changes. */
	for (size_t i = 0; i < bundle->n_sources; i++)
		texts[i] = bundle->sources[i].text;
	format_scan_rego(texts, bundle->n_sources, &push->need);
}

/* Validates the bundle with the documents that it may read, and under the outer layers. */
static enum err
validate_in_scope(struct push *push, struct arena *arena, struct diag *diag)
{
	struct joint_reader source = { push->request->joint };
	struct policy_cache *cache;
	struct catalog catalog;
	struct value external;
	enum err e = replica_open_view(push->request->replica, &source.view, diag);

	if (e != OK)
		return e;
	cache = policy_cache_new();
	e = state_catalog(source.view, push->scope, arena, &catalog, diag);
	if (e == OK) {
		joint_apply(source.joint, push->scope, arena, &catalog);
		e = policy_cache_external(cache, &catalog, push->scope, push->bytes,
		    joint_blob_reader(&source), arena, &external, diag);
	}
	if (e == OK)
		e = validation_set_scope(&push->validation, push->scope, &catalog,
		    joint_blob_reader(&source), diag);
	/* An open view can block the writes of all regions, and tests take long. */
	state_view_close(source.view);
	if (e == OK)
		validate_bundle(&push->validation, push->bytes, external);
	policy_cache_free(cache);
	return e;
}

/* Adds notes for a probably misspelled region, and for objects that neither the region's bundle nor
 * that of "*" has a policy for. */
static void
add_region_notes(struct push *push, struct arena *arena, const struct bundle *bundle)
{
	struct request *request = push->request;
	struct str region = request->routing.region;
	const struct {
		bool decided;
		enum state_table table;
		const char *name, *package, *effect;
	} kinds[] = {
		{ push->validation.scales, STATE_TABLE_TARGET, "targets", bundle->scaling,
		    ": the built-in policy scales them" },
		{ push->validation.breaks, STATE_TABLE_CIRCUIT, "circuits", bundle->circuit,
		    ": the built-in thresholds apply to them" },
	};
	struct state_view *view;

	if (replica_open_view(request->replica, &view, NULL) != OK)
		return;
	if (!push->args.create_region && !region_is_in_use(view, arena, region) &&
	    region_is_in_use(view, arena, STR("")))
		request_add_note(request,
		    "region " STR_FMT " has no target, circuit or agent yet: check the name",
		    STR_ARG(region));
	for (size_t i = 0; i < ARRAY_LEN(kinds); i++)
		if (!kinds[i].decided && region_has_row(view, arena, kinds[i].table, region))
			request_add_note(request,
			    "region " STR_FMT " has %s, but the bundle has no %s%s",
			    STR_ARG(region), kinds[i].name, kinds[i].package, kinds[i].effect);
	state_view_close(view);
}

static void
add_notes(struct push *push, struct arena *arena, const struct bundle *bundle)
{
	if (push->validation.notes.len != 0)
		request_add_note(push->request, "%s", buf_cstr(&push->validation.notes));
	if (scope_level(push->scope) == LEVEL_REGION)
		add_region_notes(push, arena, bundle);
	if (!joint_has_object(push->request->joint, push->scope))
		typo_check_namespace(push->request, push->scope);
}

/* A pull request has no signing key, so a preview goes on without a valid signature. */
static enum err
read_unsigned(struct push *push, struct arena *arena, struct bundle *bundle, struct diag *diag)
{
	struct request *request = push->request;
	const char *refusal = arena_strdup(request->arena, diag->text);
	enum err e = bundle_read_archive(arena, push->bytes, bundle, diag);

	if (e == OK && request->is_preview)
		request_add_note(request, "a push needs a signature: %s", refusal);
	else if (e == OK)
		request->joint->outcome.bad_signature = refusal;
	return e;
}

/* A plan checks the reads of all its parts at once. */
static enum err
check_preview_reads(const struct push *push, struct diag *diag)
{
	struct change change = { CHANGE_BUNDLE, .scope = push->scope, .content = push->bytes,
		.sha256 = str_from_c(push->sha256) };

	if (!push->request->is_preview || push->request->joint != NULL)
		return OK;
	return change_set_check_reads(push->request->replica, push->request->access,
	    &(struct change_set){ { &change, 1 } }, diag);
}

/* Reads and verifies the archive. That of a whole repository is often refused, for example for a
 * link or for a manifest below the top, so the error then names the remedy. */
static enum err
read_bundle(struct push *push, struct arena *arena, struct bundle *bundle, struct diag *diag)
{
	enum err e = OK;
	size_t len;

	if (scope_level(push->scope) == LEVEL_NAMESPACE)
		e = namespace_bundle_check_archive(push->bytes, diag);
	if (e == OK) {
		e = signature_read_bundle(push->request->replica, push->scope, push->bytes, arena,
		    bundle, &push->proof, diag);
		if (e == ERR_REFUSED && request_is_preview(push->request))
			e = read_unsigned(push, arena, bundle, diag);
	}
	len = strlen(diag->text);
	if (e == ERR_REFUSED && push->lacks_folder)
		(void)snprintf(diag->text + len, sizeof(diag->text) - len,
		    "; if this is a Git host's archive, state the bundle's folder with --folder");
	return e;
}

/* Reports data that an enclosing folder has moved out of the policies' reach. A polled bundle is
 * refused, because no user would see a note. */
static enum err
check_enclosing_folder(struct push *push, const struct bundle *bundle, struct diag *diag)
{
	struct str top = bundle_find_enclosing_folder(bundle);
	const char *finding;

	if (top.len == 0 || push->layout_confirmed)
		return OK;
	finding = arena_printf(push->request->arena,
	    "all files are in one folder, which puts the data below data[\"" STR_FMT "\"]",
	    STR_ARG(top));
	if (push->source_revision != 0)
		return err_set(diag, ERR_REFUSED,
		    "%s: state the bundle's folder, such as --folder '*' or '*/policies', or "
		    "'.' or 'FOLDER/.' if this is intended",
		    finding);
	request_add_note(push->request, "%s: unless this is intended, push that folder itself",
	    finding);
	return OK;
}

/* Determines whether the bundle is activated at once or rolled out. */
static void
push_plan(struct push *push, const struct bundle *bundle)
{
	const struct staging_request request = { .request = push->request,
		.args = &push->args,
		.bundle = bundle,
		.sha256 = push->sha256,
		.in_steps = push->in_steps,
		.automated = is_from_source(push) };
	struct state_view *view;
	struct diag diag = { 0 };
	enum err e = replica_open_view(push->request->replica, &view, &diag);

	if (e == OK) {
		e = staging_plan_make(view, &request, &push->plan, &diag);
		state_view_close(view);
	}
	if (e != OK)
		validation_fail_diag(&push->validation, &diag);
}

static void
run_dry_run(struct push *push, const struct bundle *bundle, struct str archive)
{
	struct request *request = push->request;
	const struct dry_run_options options = {
		.service = push->service,
		.scope = SCOPE_OF(request->routing),
		.bundle = bundle,
		.content = archive,
		.sha256 = push->sha256,
		.has_active_files = push->match != BUNDLES_DIFFER,
		.request = request,
		.queried = push->queried,
		.peaks = push->peaks,
	};

	push->dry_run = dry_run(&options, request->arena);
	if (push->dry_run.breaks_outer_rule)
		validation_fail(&push->validation, ERR_REFUSED,
		    "the settings in data.regent break a rule of an outer scope, which no approval "
		    "allows: " STR_FMT,
		    STR_ARG(push->dry_run.reason));
}

/* Refuses a region's bundle that has a package of "*", and holds a bundle of "*" that would bring
 * that about. No rollout could see the effect. Call it after the dry run. */
static void
check_package_clashes(struct push *push, const struct bundle *bundle)
{
	struct request *request = push->request;
	struct diag diag = { 0 };
	const char *hold;

	if (push->validation.code != OK)
		return;
	if (package_clashes_admit(request->replica, push->scope, bundle, request->arena, &hold,
		&diag) != OK) {
		validation_fail_diag(&push->validation, &diag);
	} else if (hold != NULL && push->args.activate.tag != VALUE_FALSE) {
		push->dry_run.verdict = ROW_VERDICT_FAILED;
		push->dry_run.breaks_limit = true;
		push->dry_run.may_pass_later = false;
		push->dry_run.reason = str_from_c(arena_printf(request->arena, "%s%s" STR_FMT, hold,
		    push->dry_run.reason.len == 0 ? "" : "\n", STR_ARG(push->dry_run.reason)));
	}
}

/* Returns the digest of the source's last delivery if that had the same files, or an empty string.
 * A pipeline that packs them again must not end a rollback. */
static struct str
find_repeated_delivery(const struct push *push)
{
	struct request *request = push->request;
	struct value row = VALUE_UNDEF;
	struct row_document last;
	struct state_view *view;

	if (!is_from_source(push) || replica_open_view(request->replica, &view, NULL) != OK)
		return STR("");
	(void)state_get_in_scope(view, STATE_TABLE_PULL, push->scope, STR(""), request->arena, &row,
	    NULL);
	state_view_close(view);
	row_document_read(row, &last);
	return str_eq(last.from, push->args.from) &&
		stored_bundle_compare(request->replica, push->scope, last.sha256, push->bytes) ==
		    BUNDLES_MATCH ?
	    last.sha256 :
	    STR("");
}

/* Returns true if the client asks for nothing but that the files take effect. */
static bool
is_plain(const struct push *push)
{
	return !is_from_source(push) && push->args.activate.tag != VALUE_FALSE &&
	    !value_defined(push->args.rules) && push->args.approve.len == 0 &&
	    !value_defined(push->args.if_revision);
}

/* Compares the archive with the active version, and with the candidate of a rollout. */
static void
find_duplicates(struct push *push)
{
	struct request *request = push->request;
	const struct row_rollout *rollout = &push->active.rollout;
	struct value row = VALUE_UNDEF;
	struct state_view *view;

	if (replica_open_view(request->replica, &view, NULL) != OK)
		return;
	(void)state_get_in_scope(view, STATE_TABLE_ACTIVE, push->scope, STR(""), request->arena,
	    &row, NULL);
	state_view_close(view);
	row_active_read(row, &push->active);
	push->match = stored_bundle_compare(request->replica, push->scope, push->active.sha256,
	    push->bytes);
	push->is_candidate = push->match == BUNDLES_DIFFER && is_plain(push) &&
	    state_rollout_in_progress(rollout) &&
	    stored_bundle_compare(request->replica, push->scope, rollout->sha256, push->bytes) ==
		BUNDLES_MATCH;
	push->rollback = rollback_search(request->replica, &push->active, request->arena);
}

static void
validate_job(void *data)
{
	struct push *push = data;
	struct arena *arena = arena_new();
	struct bundle bundle;
	struct diag diag = { 0 };
	enum err e;

	/* Do not delay other pushes for a client that has timed out. */
	if (clock_mono_ns() > push->request->forwarding.deadline_ns) {
		validation_fail(&push->validation, ERR_TIMEOUT,
		    "the request timed out in the validation queue");
		arena_free(arena);
		return;
	}
	sha256_hex(push->bytes.p, push->bytes.len, push->sha256);
	e = read_bundle(push, arena, &bundle, &diag);
	if (e == OK)
		e = check_preview_reads(push, &diag);
	if (e == OK)
		e = check_enclosing_folder(push, &bundle, &diag);
	if (e == OK)
		push->repeated = find_repeated_delivery(push);
	if (e == OK && push->repeated.len == 0)
		e = document_limit_check_bundle(push->request->replica, push->scope, push->bytes,
		    &diag);
	if (e == OK && push->repeated.len == 0)
		e = validate_in_scope(push, arena, &diag);
	if (e == ERR_DENIED)
		validation_fail(&push->validation, e, "%s", diag.text);
	else if (e != OK)
		validation_fail_diag(&push->validation, &diag);
	if (push->validation.code == OK && push->repeated.len == 0) {
		push_list_files(push, &bundle);
		push_scan_format(push, &bundle);
		add_notes(push, arena, &bundle);
		find_duplicates(push);
		if (push->args.activate.tag != VALUE_FALSE && !push->is_candidate &&
		    push->match == BUNDLES_DIFFER)
			push_plan(push, &bundle);
		if (push->args.activate.tag != VALUE_FALSE)
			run_dry_run(push, &bundle, push->bytes);
		check_package_clashes(push, &bundle);
	}
	arena_free(arena);
}

/* Verifies the signature of a stored version, and runs its dry run. */
static void
dry_run_version_job(void *data)
{
	struct push *push = data;
	struct request *request = push->request;
	struct arena *arena = arena_new();
	struct buf archive = { 0 };
	struct row_version version;
	struct state_view *view;
	struct bundle bundle;
	uint64_t size;
	struct diag diag = { 0 };
	enum err e = replica_open_view(request->replica, &view, &diag);

	if (e == OK) {
		e = state_get_version(view, push->scope, push->args.version, arena, &version,
		    &diag);
		if (e == OK)
			e = state_bundle_read(view, version.sha256, 0, STATE_BUNDLE_MAX, &archive,
			    &size, &diag);
		if (e == OK)
			e = signature_check_stored(view, push->scope, version.sha256, &push->proof,
			    &diag);
		state_view_close(view);
	}
	if (e == OK)
		e = document_limit_check_bundle(request->replica, push->scope, buf_str(&archive),
		    &diag);
	if (e == OK)
		e = bundle_read_archive(arena, buf_str(&archive), &bundle, &diag);
	if (e == OK) {
		sha256_hex(archive.data, archive.len, push->sha256);
		run_dry_run(push, &bundle, buf_str(&archive));
		push_plan(push, &bundle);
		check_package_clashes(push, &bundle);
	} else {
		validation_fail(&push->validation, e, "%s", diag.text);
	}
	buf_fini(&archive);
	arena_free(arena);
}

/* Commit, on the event loop */

static void
fail_proposal(struct push *push, enum err e, const struct state_result *result)
{
	if (e != OK)
		request_fail(push->request, e, "%s", err_text(e));
	else
		request_fail(push->request, result->code, "%s", result->text);
}

static struct value
with_findings(const struct push *push, struct value result)
{
	struct arena *arena = push->request->arena;

	return value_merge(arena, result,
	    OBJECT(arena, { "dry_run", push->dry_run.findings }, { "rules", push->dry_run.rules }));
}

/* Responds with the findings and returns true if the client wants to confirm
 * them first. */
static bool
needs_confirmation(const struct push *push)
{
	if (!push->args.stop_on_difference || !value_defined(push->dry_run.findings))
		return false;
	request_done(push->request, with_findings(push, value_object_from(NULL, 0)), 0);
	return true;
}

static bool
has_live_step(const struct push *push)
{
	struct row_rollout_rules rules;

	row_rollout_rules_read(push->plan.rules, &rules);
	return value_defined(push->plan.rules) && rules.shadow_s + rules.canary_s != 0;
}

/* Returns true for a bundle that must not be activated without an approval. Only a rollout
 * with a live step repeats the checks of the dry run, and even that cannot see that a limit has
 * vanished. Nor does it try new budgets (decision/budget/canary.h). */
static bool
must_hold(const struct push *push)
{
	if (push->match != BUNDLES_DIFFER || push->is_candidate || push->args.planned)
		return false;
	return push->dry_run.verdict > ROW_VERDICT_PASSED && push->args.approve.len == 0 &&
	    (push->dry_run.breaks_limit || push->dry_run.harms_member || !has_live_step(push));
}

static bool
has_format_of_duplicates(const struct push *push)
{
	return replica_format(push->request->replica) >= FORMAT_OF_DUPLICATES;
}

/* Returns true if the push ends the rollout of a version that is not active. */
static bool
ends_rollout(const struct push *push)
{
	return push->args.activate.tag != VALUE_FALSE && push->active.rollout.known &&
	    push->active.rollout.phase != ROW_DONE;
}

/* Format 1 ends a rollout, or records a delivery, only with a new version. */
static bool
is_unchanged(const struct push *push)
{
	return push->match == BUNDLES_MATCH &&
	    (has_format_of_duplicates(push) || !(is_from_source(push) || ends_rollout(push)));
}

/* Returns true if the push activates a new version with the active files. */
static bool
is_renewal(const struct push *push)
{
	return push->match != BUNDLES_DIFFER && !is_unchanged(push) &&
	    push->args.activate.tag != VALUE_FALSE;
}

/* Adds the notes and the fields of a committed push that has the active files to `result`. */
static struct value
describe_same_files(const struct push *push, struct value result)
{
	struct request *request = push->request;
	const unsigned long long active = push->active.version;

	if (ends_rollout(push))
		request_add_note(request, "this ends the rollout of version %llu",
		    (unsigned long long)push->active.rollout.version);
	if (!is_unchanged(push)) {
		request_add_note(request, "the files are those of version %llu%s", active,
		    push->match == BUNDLES_MATCH ? "" : ", with another signature");
		return result;
	}
	request_add_note(request,
	    "the files are those of the active version %llu, so no version is stored", active);
	return value_merge(request->arena, result,
	    OBJECT(request->arena, { "stored", value_bool(false) },
		{ "sha256",
		    is_from_source(push) ? value_string(push->active.sha256) : VALUE_UNDEF }));
}

/* An approval accepts the new sizes. A live step judges them on its own evidence, and may never be
 * promoted, so the earlier peaks stay. */
static void
remember_peaks(const struct push *push)
{
	if (push->args.activate.tag == VALUE_FALSE || push->match != BUNDLES_DIFFER ||
	    must_hold(push) || has_live_step(push))
		return;
	recent_peaks_set(&push->service->peaks, push->scope,
	    push->dry_run.verdict == ROW_VERDICT_PASSED ? push->dry_run.peaks : VALUE_UNDEF);
}

static void
on_committed(enum err e, const struct state_result *result, void *data)
{
	struct push *push = data;
	struct row_result done;

	row_result_read(e == OK ? result->value : VALUE_UNDEF, &done);
	if (done.step.len != 0)
		request_add_note(push->request,
		    "version %llu is being rolled out in steps: see `regent rollout status`",
		    (unsigned long long)done.version);
	if (e != OK || result->code != OK) {
		fail_proposal(push, e, result);
		return;
	}
	remember_peaks(push);
	request_done(push->request,
	    with_findings(push,
		push->match == BUNDLES_DIFFER ? result->value :
						describe_same_files(push, result->value)),
	    result->revision);
}

/* Adds the arguments that a push shares with an activation and a rollout. */
static struct value
with_staging_args(const struct push *push, struct value args)
{
	struct arena *arena = push->request->arena;

	return value_merge(arena, args,
	    wire_object(arena,
		ARGS_FIELDS(start_rollout, .approve = row_text(push->args.approve),
		    .staging = push->plan.kept, .text = wire_text_c(push->plan.audit))));
}

/* Proposes the final command, whose `args` still lack the scope. */
static void
propose(struct push *push, enum state_command_kind kind, struct value args)
{
	struct request *request = push->request;
	struct state_command command = {
		.kind = kind,
		.args = value_merge(request->arena, args,
		    wire_object(request->arena,
			ARGS_FIELDS(start_rollout, .region = value_string(push->scope.region),
			    .namespace = row_text(push->scope.namespace)))),
		.principal = request->principal,
		.rbac_enforced = request->rbac_enforced,
		.namespaced = rbac_is_namespaced(request),
		.client = request->client,
		.seq = request->seq,
	};
	struct diag diag = { 0 };

	if (!must_hold(push))
		command.args = with_staging_args(push, command.args);
	if (signature_confirm(request->replica, push->scope, &push->proof, &diag) != OK ||
	    replica_submit(request->replica, &command, on_committed, push, &diag) != OK)
		request_fail_diag(request, &diag);
}

/* The active files take effect without a rollout, so they must still be the active ones. */
static struct value
required_revision(const struct push *push)
{
	return value_defined(push->args.if_revision) || !(is_unchanged(push) || is_renewal(push)) ?
	    push->args.if_revision :
	    wire_u64(push->request->arena, push->active.revision);
}

static struct value
list_duplicates(struct push *push)
{
	struct arena *arena = push->request->arena;

	if (is_renewal(push))
		avec_push(arena, &push->rollback.duplicates, wire_u64(arena, push->active.version));
	return push->rollback.duplicates.n == 0 || !has_format_of_duplicates(push) ?
	    VALUE_UNDEF :
	    value_array(push->rollback.duplicates.items, push->rollback.duplicates.n);
}

static struct value
source_revision_value(const struct push *push)
{
	return is_from_source(push) ? wire_u64(push->request->arena, push->source_revision) :
				      VALUE_UNDEF;
}

/* Even a push that changes nothing is proposed, because a deposed leader must not confirm it. */
static void
propose_unchanged(struct push *push)
{
	struct arena *arena = push->request->arena;

	if (!has_format_of_duplicates(push)) {
		propose(push, STATE_ACTIVATE_BUNDLE,
		    wire_object(arena,
			ARGS_FIELDS(activate_bundle, .if_revision = required_revision(push),
			    .version = wire_u64(arena, push->active.version))));
		return;
	}
	propose(push, STATE_PUSH_BUNDLE,
	    wire_object(arena,
		ARGS_FIELDS(push_bundle, .unchanged = value_bool(true),
		    .sha256 = value_string(push->active.sha256),
		    .size = wire_u64(arena, push->active.size),
		    .if_revision = required_revision(push), .note = wire_text(push->args.note),
		    .from = wire_text(push->args.from), .applied = push->args.applied,
		    .activate = value_bool(push->args.activate.tag != VALUE_FALSE),
		    .source_revision = source_revision_value(push))));
}

/* A rollout that started again at every merge would never end. */
static void
finish_as_candidate(struct push *push)
{
	struct request *request = push->request;
	const struct row_rollout *rollout = &push->active.rollout;

	request_add_note(request,
	    "the files are those of version %llu, whose rollout continues: see `regent rollout "
	    "status`",
	    (unsigned long long)rollout->version);
	request_done(request,
	    with_findings(push,
		value_object_with(request->arena,
		    ROW_WRITE(request->arena, result, .region = value_string(push->scope.region),
			.namespace = row_text(push->scope.namespace),
			.version = wire_u64(request->arena, rollout->version),
			.step = row_enum_value(ROW_ENUM_step, (int)rollout->step)),
		    value_string_c("stored"), value_bool(false))),
	    0);
}

static void
on_uploaded(enum err e, const struct state_result *result, void *data)
{
	struct push *push = data;
	struct arena *arena = push->request->arena;
	struct value args;

	if (e != OK || result->code != OK) {
		fail_proposal(push, e, result);
		return;
	}
	args = wire_object(arena,
	    ARGS_FIELDS(push_bundle, .sha256 = value_string_c(push->sha256),
		.size = wire_u64(arena, push->bytes.len), .files = push->files,
		.if_revision = required_revision(push), .note = wire_text(push->args.note),
		.duplicates = list_duplicates(push), .from = wire_text(push->args.from),
		.activate = value_bool(push->args.activate.tag != VALUE_FALSE && !must_hold(push)),
		.review = !must_hold(push) ?
		    VALUE_UNDEF :
		    OBJECT(arena, { "held", value_string(push->dry_run.reason) }),
		.rules = must_hold(push) ? VALUE_UNDEF : push->plan.rules,
		.applied = push->args.applied, .source_revision = source_revision_value(push)));
	propose(push, STATE_PUSH_BUNDLE, args);
}

/* Responds with the findings if the client requested a dry run. Returns true if
 * it did. */
static bool
finish_dry_run(const struct push *push)
{
	struct request *request = push->request;

	if (!push->args.dry_run)
		return false;
	if (request->joint != NULL) {
		struct joint_outcome *outcome = &request->joint->outcome;

		outcome->hold = must_hold(push) ? push->dry_run.reason : STR("");
		outcome->is_unchanged = push->match != BUNDLES_DIFFER || push->is_candidate;
		outcome->is_staged = value_defined(push->plan.rules) || push->is_candidate;
		if (outcome->is_staged && !must_hold(push) &&
		    push->dry_run.verdict == ROW_VERDICT_FAILED)
			request_add_note(request,
			    "its rollout will probably need an approval: " STR_FMT,
			    STR_ARG(push->dry_run.reason));
	}
	request_done(request,
	    with_findings(push,
		OBJECT(request->arena, { "valid", value_bool(true) },
		    { "stored", value_bool(false) },
		    { "needs_approval",
			must_hold(push) ? value_string(push->dry_run.reason) : VALUE_UNDEF },
		    { "sha256", value_string_c(push->sha256) })),
	    0);
	return true;
}

/* Responds and returns true if the push must not be committed. */
static bool
finish_early(struct push *push)
{
	struct request *request = push->request;
	struct diag diag = { 0 };
	const char *error;

	if (push->validation.code == OK &&
	    admission_check_format(request->replica, push->need, &diag) != OK)
		validation_fail_diag(&push->validation, &diag);
	/* The next poll tries again. */
	if (push->validation.code == OK && must_hold(push) && push->source_revision != 0 &&
	    push->dry_run.may_pass_later)
		validation_fail(&push->validation, ERR_BUSY, STR_FMT,
		    STR_ARG(push->dry_run.reason));
	if (push->validation.code == OK && must_hold(push) && push->source_revision == 0 &&
	    !push->args.dry_run) {
		request->error_details = OBJECT(request->arena, { "rules", push->dry_run.rules });
		dry_run_refuse(request, &push->dry_run);
		return true;
	}
	if (push->validation.code == OK)
		return finish_dry_run(push) || needs_confirmation(push);
	/* A note may explain a failed test. */
	if (push->validation.notes.len != 0)
		buf_printf(&push->validation.error, "\nnote: %s",
		    buf_cstr(&push->validation.notes));
	error = buf_cstr(&push->validation.error);
	if (!request_is_preview(request))
		log_info("rejected bundle: scope=" SCOPE_FMT " user=" STR_FMT " error=%s",
		    SCOPE_ARG(push->scope), STR_ARG(request->principal), error);
	if (push->validation.code == ERR_REFUSED)
		error = admission_explain_unknown(request->replica, error, request->arena);
	request_fail(request, push->validation.code, "%s", error);
	return true;
}

static void
on_validated(void *data)
{
	struct push *push = data;
	struct request *request = push->request;

	if (push->validation.code == OK && push->repeated.len != 0) {
		request_done(request,
		    OBJECT(request->arena, { "sha256", value_string(push->repeated) }), 0);
		return;
	}
	if (finish_early(push))
		return;
	if (is_unchanged(push))
		propose_unchanged(push);
	else if (push->is_candidate)
		finish_as_candidate(push);
	else
		blob_upload_start(request->replica, request->arena, request->principal,
		    &(struct blob_range){
			push->sha256, push->bytes, 0, push->scope.region, push->scope.namespace },
		    on_uploaded, push);
}

static void
on_version_checked(void *data)
{
	struct push *push = data;
	struct request *request = push->request;
	bool in_steps = value_defined(push->plan.rules);

	if (finish_early(push))
		return;
	propose(push, in_steps ? STATE_START_ROLLOUT : STATE_ACTIVATE_BUNDLE,
	    wire_object(request->arena,
		ARGS_FIELDS(start_rollout, .version = wire_u64(request->arena, push->args.version),
		    .rules = push->plan.rules, .if_revision = push->args.if_revision,
		    .note = wire_text(push->args.note))));
}

/* Starts the validation job. */
static void
push_start(struct bundle_service *service, struct request *request, bool in_steps,
    const struct row_polled_source *source, net_fn *run, net_fn *done)
{
	struct push *push = arena_zalloc(request->arena, sizeof(*push));
	struct value args = request->args;
	const bool is_planned = dry_run_take_planned(request->arena, &args);
	enum err e;

	push->service = service;
	push->request = request;
	push->scope = SCOPE_OF(request->routing);
	push_args_read(args, &push->args);
	push->args.planned = is_planned;
	if (run == validate_job)
		push->args.version = 0; /* The state machine numbers a new version. */
	push->source_revision = source == NULL ? 0 : source->revision;
	push->lacks_folder = source != NULL && source->folder.len == 0;
	push->layout_confirmed = source != NULL &&
	    (str_eq_c(source->folder, ".") || str_ends_with(source->folder, STR("/.")));
	push->bytes = request->body;
	push->plan.rules = VALUE_UNDEF;
	push->in_steps = in_steps;
	push->peaks = recent_peaks_get(&service->peaks, push->scope, request->arena);
	(void)prometheus_latest(service->prometheus, request->arena, &push->queried);
	validation_init(&push->validation);
	request->data = push;
	request->data_free = push_free;
	e = bundle_service_submit(service, request, push->scope, run, done, push);
	if (e != OK)
		request_fail(request, e, "the validation queue of %s is full: try again later",
		    scope_describe(request->arena, push->scope));
}

static void
activate(struct bundle_service *service, struct request *request, bool in_steps)
{
	struct diag diag = { 0 };
	enum err e = request_require(request->routing.region, "region", &diag);

	if (e == OK)
		e = state_scope_check(SCOPE_OF(request->routing), &diag);
	if (e == OK && get_push_args(request).version == 0)
		e = err_set(&diag, ERR_INVAL, "field \"version\" is missing");
	if (e != OK) {
		request_fail_diag(request, &diag);
		return;
	}
	bundle_note_source(request);
	push_start(service, request, in_steps, NULL, dry_run_version_job, on_version_checked);
}

static void
run_bundle_activate(struct request *request)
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
	struct scope scope = SCOPE_OF(request->routing);
	struct row_document pull;
	struct state_view *view;
	struct value row = VALUE_UNDEF;

	if (replica_open_view(request->replica, &view, NULL) != OK)
		return;
	(void)state_get_in_scope(view, STATE_TABLE_PULL, scope, STR(""), request->arena, &row,
	    NULL);
	row_document_read(row, &pull);
	if (pull.source.known) {
		request->note = arena_printf(request->arena,
		    "%s polls a bundle source: this version stays active until a new one appears "
		    "at " STR_FMT "; stop polling with `regent bundle source delete %s`",
		    scope_describe(request->arena, scope), STR_ARG(pull.source.url),
		    scope_flags(request->arena, scope));
	}
	state_view_close(view);
}

void
bundle_push(struct bundle_service *service, struct request *request,
    const struct row_polled_source *source)
{
	struct diag diag = { 0 };
	struct str region = request->routing.region;
	enum err e;

	e = request_require(region, "region", &diag);
	if (e == OK)
		e = state_scope_check(SCOPE_OF(request->routing), &diag);
	if (e == OK && request->body.len == 0)
		e = err_set(&diag, ERR_INVAL, "the request contains no bundle");
	if (e == OK && request->body.len > STATE_BUNDLE_MAX)
		e = err_set(&diag, ERR_LIMIT, "the bundle is larger than %d bytes",
		    STATE_BUNDLE_MAX);
	if (e == OK && get_push_args(request).activate.tag == VALUE_FALSE &&
	    value_defined(get_push_args(request).rules))
		e = err_set(&diag, ERR_INVAL,
		    "--no-activate starts no rollout: give the durations to `regent rollout "
		    "start`");
	if (e == OK)
		e = typo_check_region(request, region, &diag);
	if (e != OK) {
		request_fail_diag(request, &diag);
		return;
	}
	if (source == NULL)
		bundle_note_source(request);
	push_start(service, request, false, source, validate_job, on_validated);
}

static void
run_bundle_push(struct request *request)
{
	if (!request->is_preview || rate_limit_preview(request))
		bundle_push(request->service, request, NULL);
}

const struct rpc_command push_commands[] = {
	{ "bundle push", ROW_AUTHOR, SCOPE_NAMESPACE, ROUTE_LEADER, run_bundle_push,
	    push_args_specs, .has_preview = true },
	{ "bundle activate", ROW_AUTHOR, SCOPE_NAMESPACE, ROUTE_LEADER, run_bundle_activate,
	    push_args_specs },
	{ NULL },
};
