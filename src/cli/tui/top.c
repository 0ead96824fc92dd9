/* regent cluster top: a live ncurses dashboard of targets and circuits, with
 * interactive overrides.
 *
 * The terminal is restored on every exit path, including fatal signals, so the
 * restore code is async-signal-safe. Standard error is redirected to a memory
 * file, and its contents appear in the status line. */
#include <errno.h>
#include <locale.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <termios.h>
#include <unistd.h>

#include "cli/client/client.h"
#include "cli/explain/explain.h"
#include "cli/tui/top_render.h"

#include <curses.h> /* Must come last: it defines OK as a macro, also 0. */

enum {
	TOP_OBJECTS = 100, /* objects with alerts sort first; the filter finds the rest */
	TOP_PERIOD_MS = 2000,
	TOP_TIMEOUT_S = 3, /* per request; input is blocked meanwhile */
	TOP_INPUT_MAX = 200, /* bytes of input at a prompt */
	TOP_LINES = 4, /* two header lines and two footer lines */
	KEY_ESCAPE = 27,
	KEY_DELETE = 127, /* sent by most terminals for Backspace */
};

struct top_options {
	struct client_options client;
};

struct top {
	struct client_options options;
	struct client *client; /* NULL until the next request reconnects */
	struct arena *connection; /* lives as long as `client` */
	struct arena *arena; /* holds the displayed data */
	struct value overview;
	struct screen_object objects[TOP_OBJECTS];
	size_t n;
	char selected[TOP_INPUT_MAX]; /* key of the selection, since rows are reordered */
	size_t cursor, first; /* indexes of the selected and first visible rows */
	char filter[TOP_INPUT_MAX];
	struct buf message;
	bool disconnected; /* the last refresh failed; `message` has the error */
	bool quit;
};

/* -- Terminal setup ------------------------------------------------------- */

static struct {
	struct termios before;
	char restore[64]; /* escape sequences that restore the screen */
	size_t len;
	int saved_stderr; /* the original standard error */
	int captured_stderr; /* memory file that replaces standard error */
	volatile sig_atomic_t active;
} terminal;

/* Restores the terminal and prints any pending error, which may be the reason
 * for exiting. It is async-signal-safe. */
static void
terminal_restore(void)
{
	char text[1024];
	ssize_t n;

	if (!terminal.active)
		return;
	terminal.active = 0;
	n = write(STDOUT_FILENO, terminal.restore, terminal.len);
	IGNORE_RESULT(tcsetattr(STDIN_FILENO, TCSANOW, &terminal.before));
	dup2(terminal.saved_stderr, STDERR_FILENO);
	if (n >= 0)
		n = pread(terminal.captured_stderr, text, sizeof(text), 0);
	if (n > 0)
		IGNORE_RESULT(write(STDERR_FILENO, text, (size_t)n));
}

static void
on_fatal_signal(int number)
{
	terminal_restore();
	signal(number, SIG_DFL);
	raise(number);
}

static void
add_restore_sequence(const char *name)
{
	const char *text = tigetstr(name);
	size_t len = text == NULL || text == (char *)-1 ? 0 : strlen(text);

	if (len > sizeof(terminal.restore) - terminal.len)
		return;
	memcpy(terminal.restore + terminal.len, text, len);
	terminal.len += len;
}

static bool
use_color(void)
{
	return command_use_color() && has_colors();
}

static bool
terminal_init(void)
{
	static const int fatal_signals[] = { SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGABRT, SIGSEGV,
		SIGBUS, SIGFPE };
	static const short colors[] = { [SCREEN_OVERRIDE] = COLOR_CYAN,
		[SCREEN_WARNING] = COLOR_YELLOW,
		[SCREEN_CRITICAL] = COLOR_RED };

	setlocale(LC_CTYPE, "");
	if (tcgetattr(STDIN_FILENO, &terminal.before) != 0 || !isatty(STDOUT_FILENO) ||
	    newterm(NULL, stdout, stdin) == NULL)
		return false;
	terminal.saved_stderr = dup(STDERR_FILENO);
	terminal.captured_stderr = memfd_create("stderr", MFD_CLOEXEC);
	dup2(terminal.captured_stderr, STDERR_FILENO);
	add_restore_sequence("sgr0");
	add_restore_sequence("rmkx");
	add_restore_sequence("cnorm");
	add_restore_sequence("rmcup");
	terminal.active = 1;
	for (size_t i = 0; i < ARRAY_LEN(fatal_signals); i++)
		signal(fatal_signals[i], on_fatal_signal);
	cbreak();
	noecho();
	keypad(stdscr, TRUE);
	nodelay(stdscr, TRUE);
	set_escdelay(50);
	curs_set(0);
	if (use_color()) {
		start_color();
		use_default_colors();
		for (short i = SCREEN_OVERRIDE; i <= SCREEN_CRITICAL; i++)
			init_pair(i, colors[i], -1);
	}
	return true;
}

/* Waits up to `ms` for a key. Returns false if the terminal was closed. */
static bool
terminal_wait(int64_t ms)
{
	struct pollfd fd = { .fd = STDIN_FILENO, .events = POLLIN };

	return poll(&fd, 1, (int)MAX(ms, 0)) < 0 ?
	    errno == EINTR :
	    (fd.revents & (POLLHUP | POLLERR | POLLNVAL)) == 0;
}

/* -- Lines ---------------------------------------------------------------- */

static void
show_line(int y, struct str text, attr_t attributes)
{
	struct buf sanitized = { 0 };

	show_text(value_string(screen_truncate(text, (size_t)COLS)), &sanitized);
	move(y, 0);
	clrtoeol();
	addnstr(buf_cstr(&sanitized), (int)sanitized.len);
	buf_fini(&sanitized);
	mvchgat(y, 0, -1, attributes & ~A_COLOR, (short)PAIR_NUMBER(attributes), NULL);
}

static attr_t
row_attributes(enum screen_severity tone, bool selected)
{
	attr_t attributes = selected ? A_REVERSE : A_NORMAL;

	if (tone == SCREEN_CRITICAL)
		attributes |= A_BOLD;
	return attributes | (use_color() ? COLOR_PAIR(tone) : 0);
}

static size_t
visible_rows(void)
{
	return (size_t)MAX(LINES - TOP_LINES, 1);
}

static void
redraw(struct top *top)
{
	size_t width = (size_t)COLS;
	struct buf line = { 0 };

	top->first = MIN(top->first, top->cursor);
	if (top->cursor >= top->first + visible_rows())
		top->first = top->cursor - visible_rows() + 1;
	erase();
	screen_write_status(top->overview, &line);
	show_line(0, buf_str(&line), A_BOLD);
	buf_clear(&line);
	screen_write_header(width, &line);
	show_line(1, buf_str(&line), A_UNDERLINE);
	for (size_t i = top->first; i < MIN(top->n, top->first + visible_rows()); i++) {
		enum screen_severity tone;

		buf_clear(&line);
		tone = screen_write_object(&top->objects[i], width, &line);
		show_line((int)(i - top->first) + 2, buf_str(&line),
		    row_attributes(tone, i == top->cursor));
	}
	buf_clear(&line);
	if (top->n != 0) /* show the selection's reason at full width */
		screen_write_reason(&top->objects[top->cursor], &line);
	show_line(LINES - 2, buf_str(&line), A_BOLD);
	buf_clear(&line);
	if (top->message.len != 0)
		buf_add_str(&line, buf_str(&top->message));
	else
		buf_printf(&line,
		    "Enter explain  f override  r remove override  / filter%s%s  q quit",
		    *top->filter == '\0' ? "" : ": ", top->filter);
	show_line(LINES - 1, buf_str(&line), A_NORMAL);
	refresh();
	buf_fini(&line);
}

/* -- Requests ------------------------------------------------------------- */

/* Moves the captured error output to the status line. */
static void
collect_errors(struct top *top)
{
	char text[1024];
	ssize_t n = pread(terminal.captured_stderr, text, sizeof(text), 0);

	buf_clear(&top->message);
	while (n > 0 && text[n - 1] == '\n')
		n--;
	for (ssize_t i = 0; i < n; i++)
		buf_add_byte(&top->message, text[i] == '\n' ? ' ' : text[i]);
	IGNORE_RESULT(ftruncate(terminal.captured_stderr, 0));
	IGNORE_RESULT(lseek(terminal.captured_stderr, 0, SEEK_SET));
}

static void
disconnect(struct top *top)
{
	client_close(top->client);
	arena_free(top->connection);
	top->client = NULL;
	top->connection = NULL;
}

static bool
request(struct top *top, struct arena *arena, const char *cmd, const struct wire_field args[],
    struct value *ret)
{
	struct client_response response = { .code = OK };
	enum exit_code code = EXIT_OK;

	if (top->client == NULL) {
		top->connection = arena_new();
		code = client_open(&top->options, top->connection, &top->client);
	}
	if (code == EXIT_OK) {
		client_set_arena(top->client, arena);
		code = client_send_request(top->client, cmd, wire_object(arena, args), STR(""));
	}
	if (code == EXIT_OK)
		code = client_wait_response(top->client, false, &response);
	if (code == EXIT_OK)
		*ret = response.result;
	else if (response.code == OK)
		disconnect(top);
	return code == EXIT_OK;
}

#define PAGE(FIELD) FIELD(objects, LIST, REQUIRED, "one page of objects")
WIRE_STRUCT(page, PAGE)

static void
reload(struct top *top)
{
	const struct wire_field none[] = { { 0 } };
	const struct wire_field list_args[] = { { "limit", value_int(TOP_OBJECTS) },
		{ "filter", value_string_c(top->filter) }, { 0 } };
	struct arena *arena = arena_new();
	struct value now, objects;
	struct page page;

	if (!request(top, arena, "dashboard overview", none, &now) ||
	    !request(top, arena, "dashboard objects", list_args, &objects)) {
		collect_errors(top);
		top->disconnected = true;
		arena_free(arena); /* keep the previous data */
		return;
	}
	if (top->disconnected)
		buf_clear(&top->message);
	top->disconnected = false;
	arena_free(top->arena);
	top->arena = arena;
	top->overview = now;
	page_read(objects, &page);
	top->n = value_defined(page.objects) ? MIN(page.objects.len, (uint32_t)TOP_OBJECTS) : 0;
	for (size_t i = 0; i < top->n; i++) {
		screen_object_read(page.objects.items[i], &top->objects[i]);
		if (str_eq_c(top->objects[i].key, top->selected))
			top->cursor = i;
	}
	top->cursor = MIN(top->cursor, top->n == 0 ? 0 : top->n - 1);
}

/* -- Key bindings --------------------------------------------------------- */

static void
show_prompt(const char *label, const char *typed)
{
	struct buf line = { 0 };

	buf_printf(&line, "%s%s", label, typed);
	show_line(LINES - 1, buf_str(&line), A_BOLD);
	move(LINES - 1, MIN((int)utf8_count(buf_str(&line)), COLS - 1));
	buf_fini(&line);
}

/* Reads a line of input in the status line. Returns false and leaves `input`
 * unchanged if the user cancels. */
static bool
prompt(const char *label, char input[TOP_INPUT_MAX])
{
	char typed[TOP_INPUT_MAX] = "";
	size_t len = 0;
	int key = 0;

	curs_set(1);
	nodelay(stdscr, FALSE);
	while (key != '\n' && key != KEY_ENTER && key != KEY_ESCAPE && key != ERR) {
		show_prompt(label, typed);
		key = getch();
		if (key >= ' ' && key <= 0xff && key != KEY_DELETE && len < TOP_INPUT_MAX - 1)
			typed[len++] = (char)key;
		else if (key == KEY_BACKSPACE || key == KEY_DELETE || key == '\b')
			/* Delete a whole UTF-8 character. */
			while (len > 0 && (typed[--len] & 0xc0) == 0x80)
				;
		typed[len] = '\0';
	}
	nodelay(stdscr, TRUE);
	curs_set(0);
	if (key == KEY_ESCAPE || key == ERR)
		return false;
	memcpy(input, typed, len + 1);
	return true;
}

/* Shows `text` in a scrollable pager. */
static void
show_pager(struct str text)
{
	size_t first = 0, line;
	int key = ERR;

	while (key != 'q' && key != KEY_ESCAPE && key != '\n') {
		struct str rest = text;

		erase();
		for (line = 0; rest.len != 0; line++) {
			ptrdiff_t end = str_find(rest, STR("\n"), 0);
			size_t len = end < 0 ? rest.len : (size_t)end;

			if (line >= first && line - first < (size_t)LINES - 1)
				show_line((int)(line - first), str_from(rest.p, len), A_NORMAL);
			len += end >= 0;
			rest = str_from(rest.p + len, rest.len - len);
		}
		show_line(LINES - 1, STR("Up/Down scroll  q back"), A_BOLD);
		refresh();
		if (!terminal_wait(60 * 1000))
			return;
		key = getch();
		if (key == KEY_DOWN && first + 1 < line)
			first++;
		else if (key == KEY_UP && first > 0)
			first--;
	}
}

static void
explain(struct top *top, const struct screen_object *object)
{
	const struct wire_field args[] = { { "key", value_string(object->key) }, { 0 } };
	struct buf text = { 0 };
	struct value result;

	if (!request(top, top->arena, "explain", args, &result))
		return;
	explain_write(result, &text);
	show_pager(buf_str(&text));
	buf_fini(&text);
}

static void
set_override(struct top *top, const struct screen_object *object)
{
	char input[TOP_INPUT_MAX], time[TOP_INPUT_MAX], note[TOP_INPUT_MAX];
	struct value ignored;
	int64_t ns = 0;
	char *end;
	long long replicas;

	if (!prompt(object->circuit ? "State (open or closed): " : "Replicas: ", input) ||
	    input[0] == '\0')
		return;
	replicas = strtoll(input, &end, 10);
	if (!object->circuit && *end != '\0') {
		IGNORE_RESULT(client_error(EXIT_USAGE, "invalid replica count: %s", input));
		return;
	}
	if (!prompt("Duration (such as 30m or 2h; empty for no expiry): ", time))
		return;
	if (time[0] != '\0' && !clock_parse_duration(time, &ns)) {
		IGNORE_RESULT(client_error(EXIT_USAGE, "invalid duration: %s", time));
		return;
	}
	if (!prompt("Reason: ", note) || note[0] == '\0')
		return;
	IGNORE_RESULT(request(top, top->arena,
	    object->circuit ? "circuit override" : "target override",
	    FIELDS({ "key", value_string(object->key) },
		{ "state", object->circuit ? value_string_c(input) : VALUE_UNDEF },
		{ "replicas", object->circuit ? VALUE_UNDEF : value_int(replicas) },
		{ "for_ns", ns == 0 ? VALUE_UNDEF : value_int(ns) },
		{ "note", value_string_c(note) }),
	    &ignored));
}

static void
remove_override(struct top *top, const struct screen_object *object)
{
	char note[TOP_INPUT_MAX];
	struct value ignored;

	if (prompt("Reason for removing the override: ", note) && note[0] != '\0')
		IGNORE_RESULT(request(top, top->arena,
		    object->circuit ? "circuit release" : "target release",
		    FIELDS({ "key", value_string(object->key) }, { "note", value_string_c(note) }),
		    &ignored));
}

/* Remembers the selected key, so that the selection follows it after a refresh. */
static void
remember_selection(struct top *top)
{
	struct str key = top->n == 0 ? STR("") : top->objects[top->cursor].key;

	key.len = MIN(key.len, sizeof(top->selected) - 1);
	memcpy(top->selected, key.p, key.len);
	top->selected[key.len] = '\0';
}

static void
run_action(struct top *top, int key)
{
	const struct screen_object *object = &top->objects[top->cursor];

	if (top->n != 0) /* the selection may have moved since the last redraw */
		show_line(LINES - 2, object->key, A_BOLD);
	if (key == '/')
		IGNORE_RESULT(prompt("Filter (part of a key, or open, stuck, held): ",
		    top->filter));
	else if (top->n == 0)
		return;
	else if (key == 'f')
		set_override(top, object);
	else if (key == 'r')
		remove_override(top, object);
	else
		explain(top, object);
	collect_errors(top);
}

/* Handles a key press. Returns true if the data should be refreshed. */
static bool
handle_key(struct top *top, int key)
{
	size_t last = top->n == 0 ? 0 : top->n - 1;
	bool is_action = key == '\n' || key == KEY_ENTER || key == 'e' || key == 'f' ||
	    key == 'r' || key == '/';

	if (key == 'q')
		top->quit = true;
	else if (key == KEY_DOWN || key == 'j')
		top->cursor = MIN(top->cursor + 1, last);
	else if (key == KEY_UP || key == 'k')
		top->cursor -= top->cursor > 0;
	else if (key == KEY_NPAGE)
		top->cursor = MIN(top->cursor + visible_rows(), last);
	else if (key == KEY_PPAGE)
		top->cursor -= MIN(top->cursor, visible_rows());
	remember_selection(top);
	if (is_action)
		run_action(top, key);
	return is_action;
}

/* -- Command -------------------------------------------------------------- */

static void
event_loop(struct top *top)
{
	int64_t next_ms = 0;
	int key;

	while (!top->quit) {
		int64_t now_ms = clock_mono_ns() / NS_PER_MS;

		if (now_ms >= next_ms) {
			reload(top);
			next_ms = clock_mono_ns() / NS_PER_MS + TOP_PERIOD_MS;
		}
		redraw(top);
		if (!terminal_wait(next_ms - clock_mono_ns() / NS_PER_MS))
			return;
		while (!top->quit && (key = getch()) != ERR)
			if (handle_key(top, key))
				next_ms = 0;
	}
}

static enum exit_code
run_top(const struct call *call)
{
	const struct top_options *options = call->options;
	struct top *top = arena_zalloc(call->arena, sizeof(*top));

	top->options = options->client;
	if (top->options.timeout_ns == 0)
		top->options.timeout_ns = TOP_TIMEOUT_S * NS_PER_S;
	if (!terminal_init())
		return client_error(EXIT_USAGE,
		    "top requires a terminal with a valid TERM; use regent status instead");
	IGNORE_RESULT(atexit(terminal_restore));
	event_loop(top);
	move(LINES - 1, 0); /* for terminals without an alternate screen */
	clrtoeol();
	refresh();
	terminal_restore();
	disconnect(top);
	arena_free(top->arena);
	buf_fini(&top->message);
	return EXIT_OK;
}

static const struct option top_table[] = { CLIENT_OPTIONS, { 0 } };

const struct command command_cluster_top = {
	.name = "cluster top",
	.arguments = "",
	.summary = "Show a live view of targets and circuits",
	.about =
	    "Objects that need attention are listed first: ! marks an open circuit or a stuck "
	    "target, ? a warning and = an operator override. Targets show their observed, desired "
	    "and maximum replicas and their last change. Circuits show their effective state and "
	    "error rate. Keys: Enter explains the selected object, f sets an override, r removes "
	    "it, / filters, Escape cancels a prompt and q quits. Times are in UTC.",
	.options = top_table,
	.options_size = sizeof(struct top_options),
	.run = run_top,
};
