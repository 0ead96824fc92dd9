/* The commands that tell what happened, and what happens: decisions, audit list,
 * watch. */
#include <inttypes.h>

#include "cli/client/client.h"
#include "cli/admin/explain.h"
#include "cli/admin/manifests.h"
#include "cli/client/key_match.h"
#include "api/row/row.h"

enum { NEWEST = 100 /* rows, where nobody says how many */ };

struct history_options {
	struct client_options client;
	const char *region, *target;
	uint64_t limit;
	uint64_t since; /* UINT64_MAX = from now on */
	bool follow, once;
};

static const struct history_options defaults = { .since = UINT64_MAX };

#define AT(field) offsetof(struct history_options, field)
#define OPTION_LIMIT \
	{ "limit", 'l', OPTION_NUMBER, AT(limit), "N", \
	    "Show at most N rows (default 100)", NULL }
#define OPTION_REGION \
	{ "region", 'r', OPTION_TEXT, AT(region), "REGION", \
	    "Select this region; * is the default for regions without their " \
	    "own bundle", NULL }

static const struct option decisions_table[] = { CLIENT_OPTIONS, OPTION_REGION,
	{ "target", 0, OPTION_TEXT, AT(target), "KEY",
	    "Select only this target or circuit", NULL },
	OPTION_LIMIT,
	{ "follow", 'f', OPTION_FLAG, AT(follow), NULL,
	    "Stream new decisions as they are made", NULL },
	CLIENT_OPTION_STALE, { 0 } };
static const struct option audit_table[] = { CLIENT_OPTIONS, OPTION_LIMIT,
	CLIENT_OPTION_STALE, { 0 } };
static const struct option watch_table[] = { CLIENT_OPTIONS, OPTION_REGION,
	{ "since", 0, OPTION_NUMBER, AT(since), "REVISION",
	    "Start after this revision (default: the current revision)",
	    NULL },
	{ "once", 0, OPTION_FLAG, AT(once), NULL,
	    "Exit after reaching the current revision", NULL },
	{ 0 } };

static struct value
arguments(const struct call *call)
{
	const struct history_options *options = call->options;

	return wire_object(call->arena, (struct wire_field[]){
	    { "region", wire_text_c(options->region) },
	    { "target", wire_text_c(options->target) },
	    { NULL, VALUE_UNDEF } });
}

static void
tell_newest(const struct history_options *options)
{
	if (!options->client.json)
		IGNORE_RESULT(client_complain(EXIT_OK, "these are the newest %d: "
		    "--limit N shows more", NEWEST));
}

/* The newest rows, as many as are asked for. Where nobody said how many, a word
 * tells that there are others. */
static enum exit_code
read_newest(const struct call *call, const char *cmd, struct value *ret)
{
	const struct history_options *options = call->options;
	struct client_rows rows;
	enum exit_code code = client_list(&options->client, call->arena, cmd,
	    arguments(call), options->limit == 0 ? NEWEST : options->limit,
	    &rows);

	if (code != EXIT_OK)
		return code;
	*ret = rows.all;
	if (rows.more && options->limit == 0)
		tell_newest(options);
	return EXIT_OK;
}

/* -- decisions -------------------------------------------------------------------- */

static void
show_decisions(const struct client_options *options, struct value rows,
    bool newest_first)
{
	struct buf out = { 0 };
	uint32_t i;

	for (i = 0; i < rows.len; i++) {
		struct value row =
		    rows.items[newest_first ? rows.len - 1 - i : i];

		if (options->json) {
			value_to_json(row, JSON_COMPACT, &out);
			buf_add_byte(&out, '\n');
		} else {
			decision_line(row, &out);
		}
	}
	command_print(&out);
	buf_fini(&out);
}

static enum exit_code
follow_decisions(const struct call *call)
{
	const struct history_options *options = call->options;
	struct client_answer answer = { .more = false };
	struct client *client;
	bool first = true;
	enum exit_code code = client_open(&options->client, call->arena,
	    &client);

	if (code != EXIT_OK)
		return code;
	code = client_ask(client, "decisions", value_merge(call->arena,
	    arguments(call), wire_object(call->arena, (struct wire_field[]){
	    { "limit", wire_u64(call->arena, options->limit == 0 ? NEWEST :
		options->limit) },
	    { "follow", value_bool(true) },
	    { NULL, VALUE_UNDEF } })), STR(""));
	while (code == EXIT_OK && (first || answer.more)) {
		struct arena *arena = arena_new();

		client_use(client, arena);
		code = client_answer(client, !first, &answer);
		if (code == EXIT_OK)
			show_decisions(&options->client, answer.result, first);
		first = false;
		arena_free(arena);
	}
	client_close(client);
	return code;
}

static enum exit_code run_decisions(const struct call *call);

/* The same, of the one target or circuit whose key ends so. */
static enum exit_code
decisions_of_end(const struct call *call)
{
	static const char *const lists[] = { "target list", "circuit list" };
	struct history_options options = *(const struct history_options *)
					      call->options;
	const char *end = options.target;
	struct call whole = *call;
	enum exit_code code = EXIT_OK;

	for (size_t i = 0;
	     i < ARRAY_LEN(lists) && code == EXIT_OK && options.target == end;
	     i++)
		code = keys_whole(&options.client, call->arena, end, lists[i],
		    &options.target);
	whole.options = &options;
	if (code != EXIT_OK || options.target != end)
		return code != EXIT_OK ? code : run_decisions(&whole);
	code = client_complain(EXIT_NOTFOUND,
	    "%s is no whole key, such as "
	    "eu/shop/deployment/web",
	    end);
	for (size_t i = 0; i < ARRAY_LEN(lists); i++)
		keys_propose(&options.client, call->arena, end, lists[i]);
	return code;
}

/* Oldest first, so that the newest stands at the end of the screen. */
static enum exit_code
run_decisions(const struct call *call)
{
	const struct history_options *options = call->options;
	struct value rows;
	enum exit_code code;

	if (options->target != NULL && !keys_is_whole(options->target))
		return decisions_of_end(call);
	if (options->follow)
		return follow_decisions(call);
	code = read_newest(call, "decisions", &rows);
	if (code == EXIT_OK)
		show_decisions(&options->client, rows, true);
	return code;
}

/* -- audit ------------------------------------------------------------------------- */

/* What was there before a change may have been put long before the first row that is
 * shown. */
enum { AUDIT_BEFORE = 1000 /* rows that are read beyond those */ };

#define PUT(FIELD) FIELD(spec, ANY, OPTIONAL, "absent where it is long")
WIRE_STRUCT(put, PUT)

/* The row of a put, with what that changed in the object, if that is known. */
static struct value
with_changes(const struct call *call, struct value row, struct value was,
    struct value is)
{
	const struct history_options *options = call->options;
	struct object_change change = { .was = was, .is = is };
	struct buf text = { 0 };

	if (!value_defined(was) || !value_defined(is))
		return row;
	change_find_fields(&change, call->arena);
	if (options->client.json)
		return value_object_with(call->arena, row,
		    value_string_c("changes"),
		    change_fields_value(&change, call->arena));
	for (size_t i = 0; i < change.fields.n; i++) {
		buf_add_c(&text, i == 0 ? "" : ", ");
		change_write_field(&change, i, &text);
	}
	row = value_object_with(call->arena, row, value_string_c("asked"),
	    value_string_c(change.fields.n == 0 ? "as it was" :
	    arena_strdup(call->arena, buf_cstr(&text))));
	buf_fini(&text);
	return row;
}

#define HELD(FIELD) \
	FIELD(for_ns, U64, OPTIONAL, "absent where it is for good") \
	FIELD(replicas, ANY, OPTIONAL, "of a target") \
	FIELD(state, ANY, OPTIONAL, "of a circuit")
WIRE_STRUCT(held, HELD)

/* The row of a hold, with what people say for it: "6 for 2h 30m". */
static struct value
with_hold(const struct call *call, struct value row, struct value asked)
{
	static const struct {
		uint64_t ns;
		char name;
	} units[] = { { 3600 * NS_PER_S, 'h' }, { 60 * NS_PER_S, 'm' },
		{ NS_PER_S, 's' } };
	const struct history_options *options = call->options;
	struct buf text = { 0 };
	struct held held;

	held_read(asked, &held);
	if (options->client.json)
		return row;
	if (value_defined(held.replicas))
		show_text(held.replicas, &text);
	else if (value_defined(held.state))
		show_text(held.state, &text);
	if (held.for_ns != 0)
		buf_add_c(&text, text.len == 0 ? "for" : " for");
	for (size_t i = 0; i < ARRAY_LEN(units); i++) {
		if (held.for_ns >= units[i].ns)
			buf_printf(&text, " %llu%c", (unsigned long long)
			    (held.for_ns / units[i].ns), units[i].name);
		held.for_ns %= units[i].ns;
	}
	row = value_object_with(call->arena, row, value_string_c("asked"),
	    value_string_c(text.len == 0 ? "-" :
	    arena_strdup(call->arena, buf_cstr(&text))));
	buf_fini(&text);
	return row;
}

/* From the oldest row on: each put replaces the spec of the one before. */
static struct value
find_changes(const struct call *call, struct value rows)
{
	struct value *items = arena_array(call->arena, rows.len, sizeof(*items));
	struct map specs = { 0 }; /* by key of the object: struct put */

	for (uint32_t i = rows.len; i-- > 0;) {
		struct put *put = arena_zalloc(call->arena, sizeof(*put));
		const struct put *was;
		struct row_audit row;

		items[i] = rows.items[i];
		row_audit_read(items[i], &row);
		if (str_eq_c(row.command, "pin_target") ||
		    str_eq_c(row.command, "force_circuit"))
			items[i] = with_hold(call, items[i], row.asked);
		if (str_eq_c(row.command, "restore")) {
			map_fini(&specs);
			specs = (struct map){ 0 };
		} else if (str_starts_with(row.command, STR("delete_"))) {
			IGNORE_RESULT(map_delete(&specs, row.key));
		} else if (str_starts_with(row.command, STR("put_"))) {
			put_read(row.asked, put);
			was = map_put(&specs, row.key, put);
			items[i] = with_changes(call, items[i], was == NULL ?
			    VALUE_UNDEF : was->spec, put->spec);
		}
	}
	map_fini(&specs);
	return value_array(items, rows.len);
}

static enum exit_code
run_audit_list(const struct call *call)
{
	static const struct show_column columns[] = {
		{ "NUMBER", "number", false },
		{ "TIME", "time", true },
		{ "BY", "by", false },
		{ "COMMAND", "command", false },
		{ "OF", "key", false },
		{ "ASKED", "asked", false },
		{ "NOTE", "note", false },
		{ "TEXT", "text", false },
		{ NULL, NULL, false },
	};
	const struct history_options *options = call->options;
	uint64_t limit = options->limit == 0 ? NEWEST : options->limit;
	struct client_rows rows;
	enum exit_code code = client_list(&options->client, call->arena,
	    "audit list", arguments(call), MIN(limit, (uint64_t)UINT32_MAX) +
	    AUDIT_BEFORE, &rows);

	if (code != EXIT_OK)
		return code;
	show_rows(&options->client, value_array(find_changes(call, rows.all).items,
	    MIN(limit, (uint64_t)rows.all.len)), columns);
	if (rows.all.len > limit && options->limit == 0)
		tell_newest(options);
	return EXIT_OK;
}

/* -- changes ----------------------------------------------------------------------- */

#define CHANGED(FIELD) \
	FIELD(changes, LIST, REQUIRED, "as they came") \
	FIELD(revision, U64, OPTIONAL, "up to which these were all") \
	FIELD(newest, U64, OPTIONAL, "that there was then")
WIRE_STRUCT(changed, CHANGED)
#define CHANGE(FIELD) \
	FIELD(revision, ANY, REQUIRED, "that changed it") \
	FIELD(region, STR, REQUIRED, "in whose stream") \
	FIELD(kind, STR, REQUIRED, "target, circuit, bundle or data") \
	FIELD(key, STR, REQUIRED, "of the object") \
	FIELD(value, ANY, REQUIRED, "its row; null = it is gone")
WIRE_STRUCT(change, CHANGE)

/* What one asks first of an object of this kind. */
static void
change_gist(const struct change *change, struct buf *out)
{
	struct row_document document;
	struct row_circuit circuit;
	struct row_target target;
	struct row_active active;

	if (change->value.tag == VALUE_NULL) {
		buf_add_c(out, "is gone");
	} else if (str_eq_c(change->kind, "target")) {
		row_target_read(change->value, &target);
		buf_printf(out, "%" PRIu64 " replicas", target.desired);
	} else if (str_eq_c(change->kind, "circuit")) {
		row_circuit_read(change->value, &circuit);
		buf_add_c(out, row_word(ROW_WORDS_state, (int)circuit.state));
		if (circuit.mode != ROW_AUTO)
			buf_printf(out, ", %s",
			    row_word(ROW_WORDS_mode, (int)circuit.mode));
	} else if (str_eq_c(change->kind, "bundle")) {
		row_active_read(change->value, &active);
		buf_printf(out, "version %" PRIu64 " decides", active.version);
	} else {
		row_document_read(change->value, &document);
		buf_printf(out, "%" PRIu64 " bytes", document.size);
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
		change_gist(&change, &out);
		buf_add_byte(&out, '\n');
	}
	command_print(&out);
	buf_fini(&out);
}

/* Asks for what changed behind `*since`, and moves that with the answers, up to the
 * revision that was the newest then. */
static enum exit_code
watch_on(const struct call *call, struct client *client, bool follow,
    uint64_t *since, uint64_t *ret_newest)
{
	const struct history_options *options = call->options;
	struct client_answer answer = { .more = false };
	bool first = true;
	enum exit_code code = client_ask(client, "watch", value_merge(
	    call->arena, arguments(call), wire_object(call->arena,
	    (struct wire_field[]){
	    { "since", *since == UINT64_MAX ? VALUE_UNDEF :
		wire_u64(call->arena, *since) },
	    { "follow", value_bool(follow) },
	    { NULL, VALUE_UNDEF } })), STR(""));

	while (code == EXIT_OK && (first || answer.more)) {
		struct arena *arena = arena_new();
		struct changed changed = { .newest = 0 };

		client_use(client, arena);
		code = client_answer(client, !first, &answer);
		if (code == EXIT_OK) {
			changed_read(answer.result, &changed);
			show_changes(&options->client, changed.changes);
		}
		if (changed.newest != 0) { /* it is no piece of one */
			*since = changed.revision;
			*ret_newest = changed.newest;
		}
		first = false;
		arena_free(arena);
	}
	client_use(client, call->arena);
	return code;
}

static enum exit_code
run_watch(const struct call *call)
{
	const struct history_options *options = call->options;
	uint64_t since = options->since, newest = 0, last = 0;
	struct client *client;
	enum exit_code code = client_open(&options->client, call->arena,
	    &client);

	if (code != EXIT_OK)
		return code;
	do { /* in pieces that are asked for, however many there are */
		code = watch_on(call, client, false, &since, &newest);
		last = last == 0 ? newest : last;
	} while (code == EXIT_OK && since < last);
	if (code == EXIT_OK && !options->once)
		code = watch_on(call, client, true, &since, &newest);
	client_close(client);
	return code != EXIT_UNREACHABLE || since == UINT64_MAX ? code :
	    client_complain(code, "--since %" PRIu64 " goes on from here",
	    since);
}

/* -- the commands --------------------------------------------------------------------- */

#define HISTORY(ident, words, summary_, about_, table) \
	const struct command command_##ident = { \
		.name = words, \
		.arguments = "", \
		.summary = summary_, \
		.about = about_, \
		.options = table, \
		.defaults = &defaults, \
		.options_size = sizeof(struct history_options), \
		.run = run_##ident, \
	}

HISTORY(decisions, "decisions", "List recent decisions, newest last", NULL,
    decisions_table);
HISTORY(audit_list, "audit list", "List audit log entries, newest first",
    NULL, audit_table);
HISTORY(watch, "watch", "Stream changes to targets, circuits, bundles and data",
    "Prints one line, with its revision, for each target, circuit, active "
    "bundle or data document that changes. With --json, each line is an "
    "object whose `value` is the current row, or null after a deletion. "
    "Several changes to one object may be coalesced. To maintain a replica "
    "(list and watch), note the revision from regent status, read the lists, "
    "then run watch --since with that revision. The last 10,000 revisions "
    "are retained; an older --since is an error.", watch_table);
