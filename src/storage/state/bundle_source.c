/* Commands for polled bundle sources. The leader polls a region's URL and
 * pushes each new bundle as an operator would.
 *
 * The source row records the digest of the last bundle fetched. A manual push,
 * activation or rollback therefore stays in effect until the URL serves a
 * different bundle, even across leader changes. */
#include "storage/state/args.h"
#include "storage/state/data_history.h"
#include "storage/state/internal.h"

static enum err
no_source_error(struct apply *a, struct str region)
{
	return err_set(a->diag, ERR_NOTFOUND, "no bundle source is set for region " STR_FMT,
	    STR_ARG(region));
}

/* Gets a region's source. Returns ERR_NOTFOUND without a message. */
static enum err
source_find(struct apply *a, struct str region, struct row_document *ret)
{
	struct store_key key = key_from_text(region);
	struct value row = VALUE_UNDEF;
	enum err e = row_get(a->txn, STORE_SOURCE, &key, a->arena, &row, a->diag);

	row_document_read(row, ret);
	return e;
}

static enum err
source_put(struct apply *a, struct str region, struct value row)
{
	struct store_key key = key_from_text(region);

	a->changed = true;
	return row_put(a->txn, STORE_SOURCE, &key,
	    ROW_REWRITE(a->arena, row, document, .region = value_string(region),
		.revision = wire_u64(a->arena, a->revision)),
	    a->diag);
}

enum err
bundle_source_get(struct apply *a, struct str region, uint64_t revision, struct row_document *ret)
{
	enum err e = source_find(a, region, ret);

	if (e != OK && e != ERR_NOTFOUND)
		return e;
	return e == OK && ret->source.revision == revision ?
	    OK :
	    err_set(a->diag, ERR_CONFLICT, "the region's bundle source was changed or removed");
}

enum err
bundle_source_mark_fetched(struct apply *a, const struct row_document *pull, struct str sha256,
    uint64_t version, struct value review)
{
	struct data_review result;

	data_review_read(review, &result);
	return source_put(a, pull->region,
	    ROW_REWRITE(a->arena, pull->raw, document, .sha256 = value_string(sha256),
		.error = VALUE_NIL,
		.held = result.held.len == 0 ? VALUE_NIL :
					       held_change_value(a, version, result.held, false)));
}

enum err
bundle_source_delete(struct apply *a, struct str region)
{
	struct store_key key = key_from_text(region);
	enum err e = store_delete(a->txn, STORE_SOURCE, &key, a->diag);

	return e == ERR_NOTFOUND ? OK : e;
}

/* Records the active bundle's digest, so that the first poll does not push it again. */
enum err
apply_set_bundle_source(struct apply *a, const struct state_command *c, struct value *ret)
{
	struct args_set_bundle_source args;
	struct row_document existing;
	struct row_active active;
	struct value pull;
	enum err e;

	args_set_bundle_source_read(c->args, &args);
	e = source_find(a, args.region, &existing);
	if (e == ERR_NOTFOUND)
		e = quota_check_insert(a, STORE_SOURCE, STATE_REGIONS_MAX, "bundle sources");
	if (e == OK)
		e = active_get_own(a, args.region, &active);
	if (e != OK)
		return e;
	pull = ROW_WRITE(a->arena, polled_source, .url = value_string(args.url),
	    .folder = row_text(args.folder), .every_ns = wire_u64(a->arena, args.every_ns),
	    .regional = args.regional ? value_bool(true) : VALUE_UNDEF,
	    .revision = wire_u64(a->arena, a->revision), .user = value_string(a->principal),
	    .time = value_int(a->time), .note = wire_text(args.note));
	*ret = ROW_WRITE(a->arena, result, .region = value_string(args.region),
	    .revision = wire_u64(a->arena, a->revision));
	return source_put(a, args.region,
	    ROW_WRITE(a->arena, document, .sha256 = row_text(active.sha256), .source = pull));
}

enum err
apply_delete_bundle_source(struct apply *a, const struct state_command *c, struct value *ret)
{
	struct args_delete_bundle_source args;
	struct row_document existing;
	enum err e;

	args_delete_bundle_source_read(c->args, &args);
	e = source_find(a, args.region, &existing);
	if (e != OK)
		return e == ERR_NOTFOUND ? no_source_error(a, args.region) : e;
	a->changed = true;
	*ret = ROW_WRITE(a->arena, result, .region = value_string(args.region),
	    .revision = wire_u64(a->arena, a->revision));
	return bundle_source_delete(a, args.region);
}

enum err
apply_record_bundle_error(struct apply *a, const struct state_command *c, struct value *ret)
{
	struct args_record_bundle_error args;
	struct value error = VALUE_NIL;
	struct row_document existing;
	enum err e;

	UNUSED(ret);
	args_record_bundle_error_read(c->args, &args);
	e = bundle_source_get(a, args.region, args.source_revision, &existing);
	if (e != OK)
		return e;
	if (args.error.p != NULL)
		error = ROW_WRITE(a->arena, failure, .text = value_string(args.error),
		    .time = value_int(a->time));
	return source_put(a, args.region,
	    ROW_REWRITE(a->arena, existing.raw, document, .error = error));
}
