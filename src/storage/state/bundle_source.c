/* Commands for bundle sources. The leader polls a region's URL, or an agent watches its
 * ConfigMap, and pushes each new bundle as an operator would. Such a push is a delivery.
 *
 * The region's row records the last delivery: `from` names the source, and `sha256` the bundle.
 * A manual push, activation or rollback therefore stays in effect until the source has a
 * different bundle, whoever reads it and whichever versions are pruned. The row has the part
 * `source` only while a URL is polled. The record outlives that part, because a pipeline or a
 * PolicyBundle may set the same source again. */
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

/* Returns ERR_CONFLICT unless the region's polled source was set at `revision`. */
static enum err
source_get(struct apply *a, struct str region, uint64_t revision, struct row_document *ret)
{
	enum err e = source_find(a, region, ret);

	if (e != OK && e != ERR_NOTFOUND)
		return e;
	return ret->source.known && ret->source.revision == revision ?
	    OK :
	    err_set(a->diag, ERR_CONFLICT, "the region's bundle source was changed or removed");
}

enum err
bundle_source_check_delivery(struct apply *a, const struct args_push_bundle *push,
    struct row_document *ret)
{
	enum err e;

	if (push->source_revision != 0)
		return source_get(a, push->region, push->source_revision, ret);
	e = source_find(a, push->region, ret);
	if (e == ERR_NOTFOUND)
		return quota_check_insert(a, STORE_SOURCE, STATE_REGIONS_MAX, "bundle sources");
	if (e == OK && ret->source.known)
		return err_set(a->diag, ERR_CONFLICT, "the region polls another bundle source");
	/* The push of an agent that has failed may still be in flight when its successor starts. */
	if (e == OK && str_eq(ret->from, push->from) && str_eq(ret->sha256, push->sha256))
		return err_set(a->diag, ERR_CONFLICT,
		    "the source has already delivered this bundle");
	return e;
}

enum err
bundle_source_record_delivery(struct apply *a, const struct row_document *row,
    const struct args_push_bundle *push, uint64_t version)
{
	struct data_review result;

	data_review_read(push->review, &result);
	return source_put(a, push->region,
	    ROW_REWRITE(a->arena, row->raw, document, .sha256 = value_string(push->sha256),
		.from = row_text(push->from), .error = VALUE_NIL,
		.held = result.held.len == 0 ? VALUE_NIL :
					       held_change_value(a, version, result.held, false)));
}

enum err
bundle_source_check_absent(struct apply *a, struct str region)
{
	struct row_document row;
	enum err e = source_find(a, region, &row);

	if (row.source.known)
		return err_set(a->diag, ERR_REFUSED,
		    "region " STR_FMT
		    " still has a bundle source: `regent bundle source delete --region` removes it",
		    STR_ARG(region));
	return e == ERR_NOTFOUND ? OK : e;
}

enum err
bundle_source_delete(struct apply *a, struct str region)
{
	struct store_key key = key_from_text(region);
	enum err e = store_delete(a->txn, STORE_SOURCE, &key, a->diag);

	return e == ERR_NOTFOUND ? OK : e;
}

/* The same URL keeps its last delivery. Another one starts with the active bundle's digest, so
 * that the first poll does not push that bundle again. */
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
	if (str_eq(existing.from, args.url))
		return source_put(a, args.region,
		    ROW_REWRITE(a->arena, existing.raw, document, .source = pull,
			.error = VALUE_NIL));
	return source_put(a, args.region,
	    ROW_WRITE(a->arena, document, .from = value_string(args.url),
		.sha256 = row_text(active.sha256), .source = pull));
}

enum err
apply_delete_bundle_source(struct apply *a, const struct state_command *c, struct value *ret)
{
	struct args_delete_bundle_source args;
	struct row_document existing;
	enum err e;

	args_delete_bundle_source_read(c->args, &args);
	e = source_find(a, args.region, &existing);
	if (e != OK && e != ERR_NOTFOUND)
		return e;
	if (!existing.source.known)
		return no_source_error(a, args.region);
	a->changed = true;
	*ret = ROW_WRITE(a->arena, result, .region = value_string(args.region),
	    .revision = wire_u64(a->arena, a->revision));
	if (existing.sha256.len == 0)
		return bundle_source_delete(a, args.region);
	return source_put(a, args.region,
	    ROW_REWRITE(a->arena, existing.raw, document, .source = VALUE_NIL, .error = VALUE_NIL));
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
	e = source_get(a, args.region, args.source_revision, &existing);
	if (e != OK)
		return e;
	if (args.error.p != NULL)
		error = ROW_WRITE(a->arena, failure, .text = value_string(args.error),
		    .time = value_int(a->time));
	return source_put(a, args.region,
	    ROW_REWRITE(a->arena, existing.raw, document, .error = error));
}
