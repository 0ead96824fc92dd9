/* regent cluster watch: streams object changes from a revision on (list and watch).
 * Catches up page by page, then follows the controller's change feed. */
#include <inttypes.h>

#include "api/row/row.h"
#include "cli/client/client.h"

struct watch_options {
	struct client_options client;
	const char *region;
	uint64_t since; /* UINT64_MAX = the current revision */
	bool once;
};

#define AT(field) offsetof(struct watch_options, field)
/* clang-format off */
#define OPTION_REGION \
	{ "region", 'r', OPTION_TEXT, AT(region), "REGION", \
	    "Show only this region, with its namespaces and the changes of *", NULL }
/* clang-format on */

static const struct watch_options defaults = { .since = UINT64_MAX };

static const struct option watch_table[] = { CLIENT_OPTIONS, OPTION_REGION,
	{ "after", 0, OPTION_NUMBER, AT(since), "REVISION",
	    "Start after this revision (default: the current revision)", NULL },
	{ "once", 0, OPTION_FLAG, AT(once), NULL, "Exit after reaching the current revision",
	    NULL },
	{ 0 } };

#define CHANGED(FIELD) \
	FIELD(changes, LIST, REQUIRED, "in commit order") \
	FIELD(revision, U64, OPTIONAL, \
	    "the changes are complete up to this " \
	    "revision") \
	FIELD(newest, U64, OPTIONAL, "the controller's current revision")
WIRE_STRUCT(changed, CHANGED)

#define CHANGE(FIELD) \
	FIELD(revision, ANY, REQUIRED, "revision of the change") \
	FIELD(region, STR, REQUIRED, "region of the change feed") \
	FIELD(kind, STR, REQUIRED, "target, circuit, bundle or data") \
	FIELD(key, STR, REQUIRED, "the object's key") \
	FIELD(value, ANY, REQUIRED, "the current row; null after a deletion")
WIRE_STRUCT(change, CHANGE)

static struct value
request_args(const struct call *call)
{
	const struct watch_options *options = call->options;

	return OBJECT(call->arena, { "region", wire_text_c(options->region) });
}

/* Appends a short summary of the object's new state. */
static void
write_summary(const struct change *change, struct buf *out)
{
	struct row_document document;
	struct row_target target;
	struct row_active active;

	if (change->value.tag == VALUE_NULL) {
		buf_add_c(out, "deleted");
	} else if (str_eq_c(change->kind, "target")) {
		row_target_read(change->value, &target);
		buf_printf(out, "%" PRIu64 " replicas", target.desired);
	} else if (str_eq_c(change->kind, "circuit")) {
		struct str mode = wire_str_or(change->value, "mode", STR("auto"));

		buf_add_str(out, wire_str_or(change->value, "state", STR("closed")));
		if (!str_eq_c(mode, "auto"))
			buf_printf(out, ", " STR_FMT, STR_ARG(mode));
	} else if (str_eq_c(change->kind, "stop")) {
		buf_add_c(out, "in effect");
	} else if (str_eq_c(change->kind, "bundle")) {
		row_active_read(change->value, &active);
		buf_printf(out, "version %" PRIu64 " active", active.version);
	} else if (str_eq_c(change->kind, "data")) {
		row_document_read(change->value, &document);
		buf_printf(out, "%" PRIu64 " bytes", document.size);
	} else {
		buf_add_c(out, "changed");
	}
}

static void
show_changes(const struct client_options *options, struct value changes)
{
	struct buf out = { 0 };

	for (uint32_t i = 0; i < changes.len; i++) {
		struct change change;

		if (options->json) {
			value_to_json(changes.items[i], JSON_COMPACT, &out);
			buf_add_byte(&out, '\n');
			continue;
		}
		change_read(changes.items[i], &change);
		show_text(change.revision, &out);
		buf_printf(&out, " " STR_FMT " ", STR_ARG(change.kind));
		if (str_eq_c(change.kind, "data"))
			buf_printf(&out, STR_FMT "/", STR_ARG(change.region));
		buf_printf(&out, STR_FMT ": ", STR_ARG(change.key));
		write_summary(&change, &out);
		buf_add_byte(&out, '\n');
	}
	command_print(&out);
	buf_fini(&out);
}

/* Requests the changes after `*since` and advances `*since` with each response.
 * Stores the controller's current revision in `*ret_newest`. */
static enum exit_code
watch_changes(const struct call *call, struct client *client, bool follow, uint64_t *since,
    uint64_t *ret_newest)
{
	const struct watch_options *options = call->options;
	struct client_response response = { .more = false };
	bool first = true;
	enum exit_code code = client_send_request(client, "watch",
	    value_merge(call->arena, request_args(call),
		OBJECT(call->arena,
		    { "since", *since == UINT64_MAX ? VALUE_UNDEF : wire_u64(call->arena, *since) },
		    { "follow", value_bool(follow) })),
	    STR(""));

	while (code == EXIT_OK && (first || response.more)) {
		struct arena *arena = arena_new();
		struct changed changed = { .newest = 0 };

		client_set_arena(client, arena);
		code = client_wait_response(client, !first, &response);
		if (code == EXIT_OK) {
			changed_read(response.result, &changed);
			show_changes(&options->client, changed.changes);
		}
		if (changed.newest != 0) { /* not a partial revision */
			*since = changed.revision;
			*ret_newest = changed.newest;
		}
		first = false;
		arena_free(arena);
	}
	client_set_arena(client, call->arena);
	return code;
}

static enum exit_code
run_watch(const struct call *call)
{
	const struct watch_options *options = call->options;
	uint64_t since = options->since, newest = 0, last = 0;
	struct client *client;
	enum exit_code code = client_open(&options->client, call->arena, &client);

	if (code != EXIT_OK)
		return code;
	do { /* catch up one page per request */
		code = watch_changes(call, client, false, &since, &newest);
		last = last == 0 ? newest : last;
	} while (code == EXIT_OK && since < last);
	if (code == EXIT_OK && !options->once)
		code = watch_changes(call, client, true, &since, &newest);
	client_close(client);
	return code != EXIT_UNREACHABLE || since == UINT64_MAX ?
	    code :
	    client_error(code, "connection lost; resume with --after %" PRIu64, since);
}

const struct command command_cluster_watch = {
	.name = "cluster watch",
	.arguments = "",
	.summary = "Stream changes to targets, circuits, bundles and data",
	.about =
	    "Prints one line, with its revision, for each target, circuit, active bundle or data "
	    "document that changes. With --json, each line is an object whose `value` is the "
	    "current row, or null after a deletion. Several changes to one object may be "
	    "coalesced. To maintain a replica (list and watch), note the revision from regent "
	    "status, read the lists, then run cluster watch --after with that revision. The last "
	    "10,000 revisions are retained; an older --after is an error.",
	.options = watch_table,
	.defaults = &defaults,
	.options_size = sizeof(struct watch_options),
	.run = run_watch,
};
