/* Bundles that are pulled: the leader fetches what a region's URL has again and
 * again, and pushes what is new as an operator would.
 *
 * A row remembers which bundle was taken last. So what an operator lets decide
 * meanwhile, by a push, an activation or a rollback, decides until there is another
 * bundle at the URL, whoever leads by then. */
#include "storage/state/args.h"
#include "storage/state/internal.h"

static enum err
not_pulled(struct apply *a, struct str region)
{
	return err_set(a->diag, ERR_NOTFOUND, "no bundle is pulled in region "
	    STR_FMT, STR_ARG(region));
}

/* ERR_NOTFOUND, without a word. */
static enum err
pull_find(struct apply *a, struct str region, struct row_document *ret)
{
	struct store_key key = key_of_text(region);
	struct value row = VALUE_UNDEF;
	enum err e = row_get(a->txn, STORE_PULL, &key, a->arena, &row, a->diag);

	row_document_read(row, ret);
	return e;
}

static enum err
pull_put(struct apply *a, struct str region, struct value row)
{
	struct store_key key = key_of_text(region);

	a->changed = true;
	return row_put(a->txn, STORE_PULL, &key, ROW_REWRITE(a->arena, row,
	    document, .region = value_string(region),
	    .revision = wire_u64(a->arena, a->revision)), a->diag);
}

enum err
pull_get(struct apply *a, struct str region, uint64_t revision,
    struct row_document *ret)
{
	enum err e = pull_find(a, region, ret);

	if (e != OK && e != ERR_NOTFOUND)
		return e;
	return e == OK && ret->pull.revision == revision ? OK :
	    err_set(a->diag, ERR_CONFLICT, "the region's bundle is no longer "
	    "pulled, or from elsewhere");
}

enum err
pull_taken(struct apply *a, const struct row_document *pull, struct str sha256)
{
	return pull_put(a, pull->region, ROW_REWRITE(a->arena, pull->raw,
	    document, .sha256 = value_string(sha256), .error = VALUE_NIL));
}

enum err
pull_delete(struct apply *a, struct str region)
{
	struct store_key key = key_of_text(region);
	enum err e = store_delete(a->txn, STORE_PULL, &key, a->diag);

	return e == ERR_NOTFOUND ? OK : e;
}

/* What decides there already is not taken once more. */
enum err
apply_pull_bundle(struct apply *a, const struct state_command *c,
    struct value *ret)
{
	struct args_pull_bundle args;
	struct row_document was;
	struct row_active active;
	struct value pull;
	enum err e;

	args_pull_bundle_read(c->args, &args);
	e = pull_find(a, args.region, &was);
	if (e == ERR_NOTFOUND)
		e = apply_room_for_one(a, STORE_PULL, STATE_REGIONS_MAX,
		    "bundles that are pulled");
	if (e == OK)
		e = own_active(a, args.region, &active);
	if (e != OK)
		return e;
	pull = ROW_WRITE(a->arena, pull, .url = value_string(args.url),
	    .every_ns = wire_u64(a->arena, args.every_ns),
	    .revision = wire_u64(a->arena, a->revision),
	    .by = value_string(a->by), .time = value_int(a->time),
	    .note = wire_text(args.note));
	*ret = ROW_WRITE(a->arena, result, .region = value_string(args.region),
	    .revision = wire_u64(a->arena, a->revision));
	return pull_put(a, args.region, ROW_WRITE(a->arena, document,
	    .sha256 = row_text(active.sha256), .pull = pull));
}

enum err
apply_stop_bundle(struct apply *a, const struct state_command *c,
    struct value *ret)
{
	struct args_stop_bundle args;
	struct row_document was;
	enum err e;

	args_stop_bundle_read(c->args, &args);
	e = pull_find(a, args.region, &was);
	if (e != OK)
		return e == ERR_NOTFOUND ? not_pulled(a, args.region) : e;
	a->changed = true;
	*ret = ROW_WRITE(a->arena, result, .region = value_string(args.region),
	    .revision = wire_u64(a->arena, a->revision));
	return pull_delete(a, args.region);
}

enum err
apply_note_bundle(struct apply *a, const struct state_command *c,
    struct value *ret)
{
	struct args_note_bundle args;
	struct value error = VALUE_NIL;
	struct row_document was;
	enum err e;

	UNUSED(ret);
	args_note_bundle_read(c->args, &args);
	e = pull_get(a, args.region, args.pull, &was);
	if (e != OK)
		return e;
	if (args.error.p != NULL)
		error = ROW_WRITE(a->arena, failure,
		    .text = value_string(args.error),
		    .time = value_int(a->time));
	return pull_put(a, args.region,
	    ROW_REWRITE(a->arena, was.raw, document, .error = error));
}
