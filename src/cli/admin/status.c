/* regent status: is all well, and if not, what is there to look at, and how does one go
 * on? What needs a look knows the leader, which the dashboard asks for the same; what
 * operators hold is read here, for it must be seen as soon as it is said. */
#include <inttypes.h>

#include "cli/admin/explain.h"
#include "cli/admin/resource.h"
#include "cli/core/cluster_summary.h"

struct status_options {
	struct client_options client;
};

#define SAID(FIELD) \
	FIELD(id, U64, REQUIRED, "of the member that answers") \
	FIELD(leader, U64, OPTIONAL, "its id; 0 = there is none") \
	FIELD(version, STR, REQUIRED, "of its program") \
	FIELD(certificate_until, ANY, OPTIONAL, "absent without one") \
	FIELD(active, ANY, REQUIRED, "the bundles that decide") \
	FIELD(pulls_failed, ANY, OPTIONAL, "what is pulled and cannot be had") \
	FIELD(held, ANY, REQUIRED, "by operators") \
	FIELD(held_more, BOOL, OPTIONAL, "and there is more")
WIRE_STRUCT(said, SAID)
#define BOARD(FIELD) \
	FIELD(needs, ANY, REQUIRED, "what to look at, the worst first") \
	FIELD(more, U64, OPTIONAL, "that are not among them") \
	FIELD(well_since, I64, OPTIONAL, \
	    "in seconds; absent before the first tick") \
	FIELD(away, U64, OPTIONAL, "controllers that are not there now") \
	FIELD(agents, U64, REQUIRED, "that there are") \
	FIELD(reporting, U64, REQUIRED, "of these")
WIRE_STRUCT(board, BOARD)
#define NEED(FIELD) \
	FIELD(level, U64, REQUIRED, "0 = a person now, 1 = it can wait") \
	FIELD(since, I64, OPTIONAL, "in seconds since 1970") \
	FIELD(title, ANY, REQUIRED, "what it is") \
	FIELD(text, ANY, REQUIRED, "more of it") \
	FIELD(cmd, ANY, REQUIRED, "to go on with")
WIRE_STRUCT(need, NEED)
#define HOLDING(FIELD) \
	FIELD(key, STR, REQUIRED, "of what is held") \
	FIELD(pin, ANY, OPTIONAL, "of a target")
WIRE_STRUCT(holding, HOLDING)

enum { ON_PURPOSE = 2 }; /* the level of what operators hold */

static void
add_line(const char *before, struct value text, struct buf *out)
{
	if (text.tag != VALUE_STRING || value_str(text).len == 0)
		return;
	buf_add_c(out, before);
	show_text(text, out);
	buf_add_byte(out, '\n');
}

/* How many there are. */
static uint64_t
add_needs(const struct board *board, struct buf *out)
{
	uint64_t n = board->more;

	for (uint32_t i = 0; i < board->needs.len; i++) {
		struct need need;

		need_read(board->needs.items[i], &need);
		if (need.level == ON_PURPOSE)
			continue;
		n++;
		buf_add_c(out, need.level == 0 ? "! " : "? ");
		show_text(need.title, out);
		if (need.since != 0) {
			buf_add_c(out, ", since ");
			show_time(value_int(need.since * NS_PER_S), out);
		}
		buf_add_byte(out, '\n');
		add_line("    ", need.text, out);
		add_line("    ", need.cmd, out);
	}
	if (board->more != 0)
		buf_printf(out, "and %" PRIu64 " more: regent top\n",
		    board->more);
	if (n == 0 && board->away != 0) { /* too short to be among the needs */
		n++;
		buf_add_c(out,
		    "? A controller has just gone\n"
		    "    regent cluster status\n");
	}
	if (board->reporting < board->agents) {
		n++;
		buf_printf(out, "? %" PRIu64 " of %" PRIu64 " agents do not "
		    "report\n    regent agent list\n",
		    board->agents - board->reporting, board->agents);
	}
	return n;
}

static uint64_t
add_pulls(struct value failed, struct buf *out)
{
	for (uint32_t i = 0; value_defined(failed) && i < failed.len; i++) {
		buf_add_c(out, "? What is pulled cannot be had: ");
		show_text(failed.items[i], out);
		buf_add_c(out, "\n    regent bundle pull; regent data pull\n");
	}
	return value_defined(failed) ? failed.len : 0;
}

static void
add_held(const struct said *said, struct buf *out)
{
	for (uint32_t i = 0; i < said->held.len; i++) {
		struct holding holding;

		holding_read(said->held.items[i], &holding);
		buf_add_c(out, "= ");
		held_line(said->held.items[i], out);
		buf_printf(out, "    regent %s " STR_FMT "\n",
		    value_defined(holding.pin) ? "target resume" :
						 "circuit release",
		    STR_ARG(holding.key));
	}
	if (said->held_more)
		buf_printf(out, "  more than these %u are held: the lists of "
		    "targets and circuits have all\n", said->held.len);
}

static void
add_rest(const struct said *said, struct buf *out)
{
	static const struct show_column columns[] = {
		{ "REGION", "region", false },
		{ "BUNDLE", "version", false },
		{ "SINCE", "time", true },
		{ "BY", "by", false },
		{ "NOTE", "note", false },
		{ NULL, NULL, false },
	};

	buf_add_byte(out, '\n');
	if (said->active.len != 0)
		rows_text(said->active, columns, out);
	else
		buf_add_c(out, "No region has a bundle, and nothing is decided: "
		    "regent help policies\n");
	buf_printf(out, "\nThis is controller %" PRIu64 " of version " STR_FMT,
	    said->id, STR_ARG(said->version));
	if (value_defined(said->certificate_until)) {
		buf_add_c(out, ", with a certificate until ");
		show_time(said->certificate_until, out);
	}
	buf_add_byte(out, '\n');
}

/* A leader that is new knows of nothing wrong, and of nothing else. */
static void
add_verdict(const struct board *board, uint64_t n, bool decides,
    struct buf *out)
{
	if (n != 0) {
		buf_add_c(out, "Not all is well: ");
	} else if (board->well_since != 0) {
		buf_add_c(out, "All is well since ");
		show_time(value_int(board->well_since * NS_PER_S), out);
		buf_add_c(out, ": ");
	} else {
		buf_add_c(out,
		    decides ? "Nothing is known yet: " : "All is well: ");
	}
}

static enum exit_code
board_ask(const struct call *call, bool led, struct value *ret)
{
	const struct status_options *options = call->options;

	return client_call(&options->client, call->arena, led ? "board now" :
	    "board alone", value_object_from(NULL, 0), STR(""), ret);
}

static enum exit_code
run_status(const struct call *call)
{
	const struct status_options *options = call->options;
	struct buf out = { 0 }, rest = { 0 };
	struct value result, now;
	struct board board;
	struct said said;
	uint64_t n;
	enum exit_code code = client_call(&options->client, call->arena,
	    "status", value_object_from(NULL, 0), STR(""), &result);

	if (code != EXIT_OK)
		return code;
	said_read(result, &said);
	code = said.leader == 0 ? EXIT_NOLEADER : EXIT_OK;
	if (options->client.json) {
		show_value(&options->client, result);
		return code;
	}
	if ((said.leader == 0 || board_ask(call, true, &now) != EXIT_OK) &&
	    board_ask(call, false, &now) != EXIT_OK)
		return EXIT_FAILED;
	board_read(now, &board);
	n = add_needs(&board, &rest) + add_pulls(said.pulls_failed, &rest);
	add_held(&said, &rest);
	add_rest(&said, &rest);
	add_verdict(&board, n, said.active.len != 0, &out);
	cluster_summary_write(now, &out);
	buf_add_byte(&out, '\n');
	buf_add_str(&out, buf_str(&rest));
	command_print(&out);
	buf_fini(&rest);
	buf_fini(&out);
	resource_warn_no_leader(&options->client, said.leader);
	return code;
}

static const struct option status_table[] = { CLIENT_OPTIONS, { 0 } };

const struct command command_status = {
	.name = "status",
	.arguments = "",
	.summary = "Show cluster health, alerts and active overrides",
	.about = "Critical alerts are marked with !, warnings with ? and "
	    "operator overrides with =. Each is followed by a suggested "
	    "command. --json prints the status of the controller that "
	    "receives the request.",
	.options = status_table,
	.options_size = sizeof(struct status_options),
	.run = run_status,
};
