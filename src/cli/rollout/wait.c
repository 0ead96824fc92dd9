/* Polls a rollout and prints its progress.
 *
 * Each poll is a linearizable read on a new connection. Failover, restarts and renewed
 * credentials therefore need no special handling, and --timeout applies to one poll. */
#include "cli/rollout/wait.h"

#include <inttypes.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "cli/rollout/summary.h"
#include "cli/core/unknown_value.h"

enum {
	POLL_S = 1,
	LOG_INTERVAL_S = 30, /* between progress lines, except on a terminal */
	OUTAGE_MAX_S = 600,
	REJECTIONS_MAX = 10, /* in a row; a controller that shuts down also rejects requests */
};

struct waiter {
	struct client_options client;
	struct arena *arena; /* outlives the polls */
	struct row_result started;
	uint64_t activation; /* of the rollout at the last poll */
	uint32_t n_printed; /* completed steps */
	enum rollout_state logged_state;
	int64_t next_log_ns;
	bool has_live_line; /* the terminal shows a progress line that the next output replaces */
	struct buf out;
	struct value result; /* undefined until the wait is over */
	enum exit_code code;
};

static void
flush(struct waiter *w)
{
	if (w->has_live_line) {
		struct buf erase = { 0 };

		buf_add_c(&erase, "\r\033[K");
		command_print_raw(&erase);
		buf_fini(&erase);
		w->has_live_line = false;
	}
	(w->client.json ? command_print_error : command_print)(&w->out);
}

/* Returns the width of the terminal, or 0 if lines cannot be redrawn. */
static size_t
terminal_width(const struct waiter *w)
{
	struct winsize size;

	return !w->client.json && command_use_color() &&
		ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0 ?
	    size.ws_col :
	    0;
}

static void
print_progress(struct waiter *w, const struct rollout_view *view)
{
	size_t width = terminal_width(w);

	flush(w);
	if (width == 0 && clock_mono_ns() < w->next_log_ns && view->state == w->logged_state)
		return;
	w->next_log_ns = clock_mono_ns() + LOG_INTERVAL_S * NS_PER_S;
	w->logged_state = view->state;
	rollout_write_current_step(view, &w->out);
	if (width != 0) {
		/* A line that wraps cannot be erased. Cut it between UTF-8 sequences. */
		size_t len = MIN(strcspn(buf_cstr(&w->out), "\n"), width - 1);

		while (len > 0 && (w->out.data[len] & 0xc0) == 0x80)
			len--;
		w->out.len = len;
	}
	flush(w);
	w->has_live_line = width != 0;
}

/* Ends the wait without a rollout row. */
static void
finish(struct waiter *w, enum exit_code code, const char *state, const char *next_command)
{
	buf_printf(&w->out, "  regent %s %s\n", next_command,
	    scope_flags(w->arena, SCOPE_OF(w->started)));
	w->code = code;
	w->result = OBJECT(w->arena, { "region", value_string(w->started.region) },
	    { "namespace", row_text(w->started.namespace) },
	    { "version", wire_u64(w->arena, w->started.version) },
	    { "state", value_string_c(state) });
}

static void
on_rollout(struct waiter *w, const struct rollout_view *view)
{
	static const enum exit_code codes[] = { [ROLLOUT_STATE_PROMOTED] = EXIT_OK,
		[ROLLOUT_STATE_INCONCLUSIVE] = EXIT_INCONCLUSIVE,
		[ROLLOUT_STATE_FAILED] = EXIT_WORSE,
		[ROLLOUT_STATE_ROLLED_BACK] = EXIT_WORSE,
		[ROLLOUT_STATE_ABORTED] = EXIT_ABORTED };

	/* A step that only the controller knows can still lead to a known verdict. */
	if (unknown_values_write(&row_rollout_table, view->row.raw, NULL)) {
		if (str_eq_c(wire_str_or(view->row.raw, "phase", STR("")), "in_progress"))
			return;
		unknown_values_write(&row_rollout_table, view->row.raw, &w->out);
		finish(w, EXIT_UNKNOWN, "unknown", "rollout status --json");
		return;
	}
	if (view->row.activation != w->activation && view->n_completed < w->n_printed) {
		buf_add_c(&w->out, "The rollout was restarted.\n");
		w->n_printed = 0;
	}
	w->activation = view->row.activation;
	for (; w->n_printed < view->n_completed; w->n_printed++) {
		rollout_write_completed_step(view, w->n_printed, &w->out);
		w->next_log_ns = 0;
	}
	if (view->state == ROLLOUT_STATE_RUNNING || view->state == ROLLOUT_STATE_PAUSED) {
		print_progress(w, view);
		return;
	}
	if (view->state != ROLLOUT_STATE_PROMOTED)
		rollout_write_current_step(view, &w->out);
	rollout_write_conclusion(view, &w->out);
	rollout_write_hint(view, "Show the evidence:", "rollout status", "", &w->out);
	w->code = codes[view->state];
	w->result = value_copy(w->arena, rollout_for_display(w->arena, &view->row));
}

/* Handles a rollout that has lost its row to version `successor`. It may have been promoted
 * since the last poll. */
static void
on_replaced(struct waiter *w, uint64_t active, uint64_t successor)
{
	if (active == w->started.version) {
		buf_printf(&w->out, "Promoted: version %" PRIu64 " is active.\n", active);
		finish(w, EXIT_OK, "promoted", "bundle list");
		return;
	}
	buf_printf(&w->out, "Version %" PRIu64 " was superseded", w->started.version);
	if (successor != 0)
		buf_printf(&w->out, " by version %" PRIu64, successor);
	buf_add_c(&w->out, ".\n");
	finish(w, EXIT_ABORTED, "superseded", "bundle list");
}

/* Reads the rollout once. Returns the exit code of the request. */
static enum exit_code
poll_once(struct waiter *w, struct arena *arena)
{
	struct value response = VALUE_UNDEF;
	struct value args = OBJECT(arena, { "region", value_string(w->started.region) },
	    { "namespace", row_text(w->started.namespace) });
	enum exit_code code = client_call(&w->client, arena, "rollout list", args, STR(""),
	    &response);
	struct row_version active = { 0 };
	struct rollout_view view;

	if (code != EXIT_OK)
		return code;
	for (uint32_t i = 0; response.tag == VALUE_ARRAY && i < response.len; i++) {
		rollout_view_read(response.items[i], &view);
		if (!scope_eq(view.scope, SCOPE_OF(w->started)))
			continue; /* A region's list includes its namespaces. */
		if (view.row.version == w->started.version)
			on_rollout(w, &view);
		else
			on_replaced(w, view.active, view.row.version);
		return EXIT_OK;
	}
	code = client_call(&w->client, arena, "bundle show", args, STR(""), &response);
	if (code != EXIT_OK && code != EXIT_NOTFOUND)
		return code;
	if (code == EXIT_OK)
		row_version_read(response, &active);
	on_replaced(w, active.version, active.version);
	return EXIT_OK;
}

static void
poll_until_done(struct waiter *w)
{
	int64_t contact_ns = clock_mono_ns();
	unsigned n_failures = 0, n_rejections = 0;
	struct buf error = { 0 };

	while (!value_defined(w->result)) {
		struct arena *arena = arena_new();
		enum exit_code code;

		buf_clear(&error);
		client_capture_errors(&error);
		code = poll_once(w, arena);
		client_capture_errors(NULL);
		arena_free(arena);
		n_rejections = code == EXIT_REFUSED || code == EXIT_USAGE ? n_rejections + 1 : 0;
		if (code == EXIT_OK) {
			contact_ns = clock_mono_ns();
			n_failures = 0;
		} else if (n_rejections == REJECTIONS_MAX ||
		    clock_mono_ns() - contact_ns > OUTAGE_MAX_S * NS_PER_S) {
			command_print_error(&error);
			buf_add_c(&w->out,
			    "The verdict is unknown. The rollout continues without this "
			    "command.\n");
			finish(w, EXIT_UNKNOWN, "unknown", "rollout status --wait");
		} else if (n_failures++ == 0) {
			flush(w);
			buf_printf(&error, "regent: retrying for up to %d s\n", OUTAGE_MAX_S);
			command_print_error(&error);
			w->next_log_ns = 0;
		}
		if (!value_defined(w->result))
			(void)sleep(POLL_S);
	}
	buf_fini(&error);
}

enum exit_code
rollout_wait(const struct client_options *options, struct arena *arena, struct value started)
{
	struct waiter w = { .client = *options, .arena = arena, .result = VALUE_UNDEF };

	row_result_read(started, &w.started);
	if (w.started.step.len != 0) {
		poll_until_done(&w);
	} else {
		buf_printf(&w.out,
		    "Version %" PRIu64 " is active in " SCOPE_FMT
		    ", with no rollout steps to wait for.\n",
		    w.started.version, SCOPE_ARG(SCOPE_OF(w.started)));
		finish(&w, EXIT_OK, "activated", "bundle list");
	}
	flush(&w);
	buf_fini(&w.out);
	if (options->json)
		show_value(options, w.result);
	return w.code;
}
