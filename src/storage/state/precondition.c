/* Optimistic concurrency control (compare-and-swap) for --if-revision, which
 * keeps one user from overwriting another's change.
 *
 * The precondition applies to the one row that a command changes. For bundle
 * commands that is the scope's active row, and for a region it is its stream. */
#include "storage/state/args.h"
#include "storage/state/internal.h"

/* The row that a command changes, and its name for messages. */
struct subject {
	enum store_table table;
	struct store_key key;
	const char *name;
};

static struct subject
named_subject(struct apply *a, enum store_table table, struct scope scope, struct str name)
{
	return (struct subject){ table, key_in_scope(scope, name),
		scope_row_name(a->arena, scope, name) };
}

static struct subject
grant_subject(struct apply *a, const struct args_common *common)
{
	struct str region = common->region.p == NULL ? STR("*") : common->region;

	return (struct subject){ STORE_GRANT,
		key_from_grant(common->principal, region, common->namespace),
		arena_printf(a->arena, STR_FMT "/" STR_FMT, STR_ARG(common->principal),
		    STR_ARG(region)) };
}

static struct subject
object_subject(struct apply *a, enum row_object kind, struct str text)
{
	struct subject subject = { .table = object_table(kind) };
	struct state_key parts;

	/* The key was validated when the command was decoded. */
	if (state_object_key(text, kind, &parts, NULL) == OK)
		subject.key = key_from_object(&parts);
	subject.name = arena_strndup(a->arena, text.p, text.len);
	return subject;
}

static struct subject
command_subject(struct apply *a, const struct state_command *c, const struct args_common *common)
{
	switch (c->kind) {
	case STATE_PUT_TARGET:
	case STATE_DELETE_TARGET:
	case STATE_OVERRIDE_TARGET:
	case STATE_RELEASE_TARGET:
		return object_subject(a, ROW_TARGET, common->key);
	case STATE_PUT_CIRCUIT:
	case STATE_DELETE_CIRCUIT:
	case STATE_OVERRIDE_CIRCUIT:
	case STATE_RELEASE_CIRCUIT:
		return object_subject(a, ROW_CIRCUIT, common->key);
	case STATE_PUT_DATA:
	case STATE_DELETE_DATA:
	case STATE_SET_DATA_SOURCE:
	case STATE_ROLLBACK_DATA:
	case STATE_APPROVE_DATA:
	case STATE_REJECT_DATA:
		return named_subject(a, STORE_DATA, SCOPE_OF(*common), common->path);
	case STATE_GRANT_ROLE:
	case STATE_REVOKE_ROLE:
		return grant_subject(a, common);
	case STATE_ADD_SIGNING_KEY:
	case STATE_DELETE_SIGNING_KEY:
		return named_subject(a, STORE_KEY, SCOPE_OF(*common), common->name);
	case STATE_DELETE_AGENT:
		return (struct subject){ STORE_AGENT, key_from_text(common->agent),
			arena_printf(a->arena, "agent " STR_FMT, STR_ARG(common->agent)) };
	case STATE_SET_BUNDLE_SOURCE:
	case STATE_DELETE_BUNDLE_SOURCE:
		return (struct subject){ STORE_SOURCE, key_from_scope(SCOPE_OF(*common)),
			arena_printf(a->arena, "the bundle source of %s",
			    scope_describe(a->arena, SCOPE_OF(*common))) };
	default: /* bundles, and regions */
		return (struct subject){ STORE_ACTIVE, key_from_scope(SCOPE_OF(*common)),
			arena_printf(a->arena, "%s%s",
			    c->kind == STATE_DELETE_REGION ? "" : "the bundle of ",
			    scope_describe(a->arena, SCOPE_OF(*common))) };
	}
}

/* The record of a delivery is not a source that a user can see (bundle_source.c). */
static bool
is_only_delivery(enum store_table table, struct value row)
{
	return table == STORE_SOURCE && !value_defined(wire_get(row, "source"));
}

enum err
revision_check(struct apply *a, const struct state_command *c)
{
	struct row_object_ref row = { .revision = 0 };
	struct value value = VALUE_UNDEF;
	struct args_common common;
	struct subject subject;
	enum err e;

	args_common_read(c->args, &common);
	if (common.if_revision == UINT64_MAX)
		return OK;
	subject = command_subject(a, c, &common);
	if (c->kind == STATE_DELETE_REGION) {
		e = stream_get(a->txn, common.region, &row.revision, a->diag);
	} else if (c->kind == STATE_DELETE_AGENT) {
		struct agent_row found;

		e = agent_row_find(a->txn, STORE_AGENT, common.region, common.agent, a->arena,
		    &found, a->diag);
		row_object_ref_read(found.row, &row);
	} else {
		e = row_get(a->txn, subject.table, &subject.key, a->arena, &value, a->diag);
		row_object_ref_read(is_only_delivery(subject.table, value) ? VALUE_UNDEF : value,
		    &row);
	}
	if (e != OK && e != ERR_NOTFOUND)
		return e;
	if (row.revision == common.if_revision)
		return OK;
	return err_set(a->diag, ERR_CONFLICT, "%s is at revision %llu, not %llu", subject.name,
	    (unsigned long long)row.revision, (unsigned long long)common.if_revision);
}

uint64_t
state_command_subject(const struct state_command *command)
{
	uint64_t subject = STATE_SUBJECT_NONE;
	struct args_common common;

	if (command->kind == STATE_DECIDE)
		return STATE_SUBJECT_DECISIONS;
	args_common_read(command->args, &common);
	if (common.key.len != 0)
		return hash_bytes(common.key.p, common.key.len);
	/* A revocation without a namespace changes all of the user's roles. */
	if (common.principal.len != 0)
		common.namespace = STR("");
	for (size_t i = 0; i < 6; i++) {
		struct str part = (struct str[]){ common.region, common.path, common.name,
			common.principal, common.agent, common.namespace }[i];

		if (part.len != 0)
			subject = subject * 31 + hash_bytes(part.p, part.len) + i;
	}
	return subject;
}
