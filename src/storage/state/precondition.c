/* "Only if it is at revision N": who changes an object as he saw it does not
 * overwrite what somebody else did meanwhile.
 *
 * Each command that changes something may say so. What it changes is one row of a
 * table; of a region's bundles it is the row of what decides there, and a region
 * has the revision of its stream. */
#include "storage/state/args.h"
#include "storage/state/internal.h"

/* The row that a command changes, and how people call it. */
struct subject {
	enum store_table table;
	struct store_key key;
	const char *name;
};

static struct subject
subject_of_two(struct apply *a, enum store_table table, struct str first,
    struct str second)
{
	return (struct subject){ table, key_of_data(first, second),
		arena_printf(a->arena, STR_FMT "/" STR_FMT, STR_ARG(first),
		STR_ARG(second)) };
}

static struct subject
subject_of_object(struct apply *a, enum row_object kind, struct str text)
{
	struct subject subject = { .table = object_table(kind) };
	struct state_key parts;

	/* It was checked when the command came in. */
	if (state_object_key(text, kind, &parts, NULL) == OK)
		subject.key = key_of_object(&parts);
	subject.name = arena_strndup(a->arena, text.p, text.len);
	return subject;
}

static struct subject
subject_of(struct apply *a, const struct state_command *c,
    const struct args_about *about)
{
	switch (c->kind) {
	case STATE_PUT_TARGET:
	case STATE_DELETE_TARGET:
	case STATE_PIN_TARGET:
	case STATE_RELEASE_TARGET:
		return subject_of_object(a, ROW_TARGET, about->key);
	case STATE_PUT_CIRCUIT:
	case STATE_DELETE_CIRCUIT:
	case STATE_FORCE_CIRCUIT:
	case STATE_RELEASE_CIRCUIT:
		return subject_of_object(a, ROW_CIRCUIT, about->key);
	case STATE_PUT_DATA:
	case STATE_DELETE_DATA:
	case STATE_PULL_DATA:
		return subject_of_two(a, STORE_DATA, about->region,
		    about->path);
	case STATE_GRANT:
	case STATE_REVOKE:
		return subject_of_two(a, STORE_GRANT, about->who,
		    about->region.p == NULL ? STR("*") : about->region);
	case STATE_PUT_KEY:
	case STATE_DELETE_KEY:
		return subject_of_two(a, STORE_KEY, about->region, about->name);
	case STATE_DELETE_AGENT:
		return (struct subject){ STORE_AGENT, key_of_text(about->agent),
			arena_printf(a->arena, "agent " STR_FMT,
			STR_ARG(about->agent)) };
	case STATE_PULL_BUNDLE:
	case STATE_STOP_BUNDLE:
		return (struct subject){ STORE_PULL, key_of_text(about->region),
			arena_printf(a->arena, "the pull of region " STR_FMT,
			STR_ARG(about->region)) };
	default: /* bundles, and regions */
		return (struct subject){ STORE_ACTIVE,
			key_of_text(about->region), arena_printf(a->arena,
			"%s " STR_FMT, c->kind == STATE_DELETE_REGION ?
			"region" : "the bundle of region",
			STR_ARG(about->region)) };
	}
}

enum err
revision_check(struct apply *a, const struct state_command *c)
{
	struct row_object_ref row = { .revision = 0 };
	struct value value = VALUE_UNDEF;
	struct args_about about;
	struct subject subject;
	enum err e;

	args_about_read(c->args, &about);
	if (about.if_revision == UINT64_MAX)
		return OK;
	subject = subject_of(a, c, &about);
	if (c->kind == STATE_DELETE_REGION) {
		e = stream_get(a->txn, about.region, &row.revision, a->diag);
	} else {
		e = row_get(a->txn, subject.table, &subject.key, a->arena,
		    &value, a->diag);
		row_object_ref_read(value, &row);
	}
	if (e != OK && e != ERR_NOTFOUND)
		return e;
	if (row.revision == about.if_revision)
		return OK;
	return err_set(a->diag, ERR_CONFLICT, "%s is at revision %llu, not "
	    "%llu", subject.name, (unsigned long long)row.revision,
	    (unsigned long long)about.if_revision);
}

uint64_t
state_command_subject(const struct state_command *command)
{
	uint64_t subject = 0;
	struct args_about about;

	args_about_read(command->args, &about);
	if (about.key.len != 0)
		return hash_bytes(about.key.p, about.key.len);
	for (size_t i = 0; i < 5; i++) {
		struct str part = (struct str[]){ about.region, about.path,
			about.name, about.who, about.agent }[i];

		if (part.len != 0)
			subject = subject * 31 + hash_bytes(part.p, part.len) + i;
	}
	return subject;
}
