/* regent top: how all stands, live, and what an operator does at once.
 *
 * The terminal is left as it was however this ends: what that takes is written by a
 * signal's handler, too, in calls that one may make. What other parts of the program
 * complain of on standard error is shown in the last line. */
#include <errno.h>
#include <locale.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <termios.h>
#include <unistd.h>

#include "cli/client/client.h"
#include "cli/admin/explain.h"
#include "cli/tui/top_render.h"

#include <curses.h> /* Must come last: it defines OK as a macro, also 0. */

enum {
	TOP_OBJECTS = 100, /* those with needs come first, and / finds others */
	TOP_PERIOD_MS = 2000,
	TOP_TIMEOUT_S = 3, /* of an answer: keys wait for it */
	TOP_TYPED_MAX = 200, /* bytes of an answer to a question */
	TOP_LINES = 4, /* that are no objects: two above, two below */
	KEY_ESCAPE = 27,
	KEY_DELETE = 127, /* what most terminals send for backspace */
};

struct top_options {
	struct client_options client;
};

struct top {
	struct client_options options;
	struct client *client; /* NULL = it is opened with the next question */
	struct arena *connection; /* what the client keeps */
	struct arena *arena; /* what is shown */
	struct value now;
	struct screen_object objects[TOP_OBJECTS];
	size_t n;
	char selected[TOP_TYPED_MAX]; /* its key: the lines change places */
	size_t at, first; /* its line, and the first that is shown */
	char filter[TOP_TYPED_MAX];
	struct buf said;
	bool lost; /* nobody answered last, which `said` tells */
	bool ends;
};

/* -- the terminal ------------------------------------------------------------------ */

static struct {
	struct termios before;
	char leaves[64]; /* what is written then */
	size_t len;
	int errors; /* what was standard error before, */
	int complaints; /* and a file in memory that is it now */
	volatile sig_atomic_t is_ours;
} terminal;

/* With what was said last: it may be why the program ends. */
static void
terminal_leave(void)
{
	char text[1024];
	ssize_t n;

	if (!terminal.is_ours)
		return;
	terminal.is_ours = 0;
	n = write(STDOUT_FILENO, terminal.leaves, terminal.len);
	IGNORE_RESULT(tcsetattr(STDIN_FILENO, TCSANOW, &terminal.before));
	dup2(terminal.errors, STDERR_FILENO);
	if (n >= 0)
		n = pread(terminal.complaints, text, sizeof(text), 0);
	if (n > 0)
		IGNORE_RESULT(write(STDERR_FILENO, text, (size_t)n));
}

static void
terminal_die(int number)
{
	terminal_leave();
	signal(number, SIG_DFL);
	raise(number);
}

static void
terminal_note(const char *name)
{
	const char *text = tigetstr(name);
	size_t len = text == NULL || text == (char *)-1 ? 0 : strlen(text);

	if (len > sizeof(terminal.leaves) - terminal.len)
		return;
	memcpy(terminal.leaves + terminal.len, text, len);
	terminal.len += len;
}

static bool
has_colours(void)
{
	return command_has_colours() && has_colors();
}

static bool
terminal_take(void)
{
	static const int ends[] = { SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGABRT,
		SIGSEGV, SIGBUS, SIGFPE };
	static const short colours[] = { [SCREEN_HELD] = COLOR_CYAN,
		[SCREEN_LATER] = COLOR_YELLOW,
		[SCREEN_NOW] = COLOR_RED };

	setlocale(LC_CTYPE, "");
	if (tcgetattr(STDIN_FILENO, &terminal.before) != 0 ||
	    !isatty(STDOUT_FILENO) || newterm(NULL, stdout, stdin) == NULL)
		return false;
	terminal.errors = dup(STDERR_FILENO);
	terminal.complaints = memfd_create("complaints", MFD_CLOEXEC);
	dup2(terminal.complaints, STDERR_FILENO);
	terminal_note("sgr0");
	terminal_note("rmkx");
	terminal_note("cnorm");
	terminal_note("rmcup");
	terminal.is_ours = 1;
	for (size_t i = 0; i < ARRAY_LEN(ends); i++)
		signal(ends[i], terminal_die);
	cbreak();
	noecho();
	keypad(stdscr, TRUE);
	nodelay(stdscr, TRUE);
	set_escdelay(50);
	curs_set(0);
	if (has_colours()) {
		start_color();
		use_default_colors();
		for (short i = SCREEN_HELD; i <= SCREEN_NOW; i++)
			init_pair(i, colours[i], -1);
	}
	return true;
}

/* Waits for a key, so long at most. False where the terminal is gone. */
static bool
terminal_wait(int64_t ms)
{
	struct pollfd fd = { .fd = STDIN_FILENO, .events = POLLIN };

	return poll(&fd, 1, (int)MAX(ms, 0)) < 0 ?
	    errno == EINTR :
	    (fd.revents & (POLLHUP | POLLERR | POLLNVAL)) == 0;
}

/* -- lines ------------------------------------------------------------------------- */

static void
show_line(int y, struct str text, attr_t attributes)
{
	struct buf harmless = { 0 };

	show_text(value_string(screen_cut(text, (size_t)COLS)), &harmless);
	move(y, 0);
	clrtoeol();
	addnstr(buf_cstr(&harmless), (int)harmless.len);
	buf_fini(&harmless);
	mvchgat(y, 0, -1, attributes & ~A_COLOR, (short)PAIR_NUMBER(attributes),
	    NULL);
}

static attr_t
attributes_of(enum screen_tone tone, bool selected)
{
	attr_t attributes = selected ? A_REVERSE : A_NORMAL;

	if (tone == SCREEN_NOW)
		attributes |= A_BOLD;
	return attributes | (has_colours() ? COLOR_PAIR(tone) : 0);
}

static size_t
room(void)
{
	return (size_t)MAX(LINES - TOP_LINES, 1);
}

static void
show_all(struct top *top)
{
	size_t width = (size_t)COLS;
	struct buf line = { 0 };

	top->first = MIN(top->first, top->at);
	if (top->at >= top->first + room())
		top->first = top->at - room() + 1;
	erase();
	screen_write_status(top->now, &line);
	show_line(0, buf_str(&line), A_BOLD);
	buf_clear(&line);
	screen_write_head(width, &line);
	show_line(1, buf_str(&line), A_UNDERLINE);
	for (size_t i = top->first; i < MIN(top->n, top->first + room()); i++) {
		enum screen_tone tone;

		buf_clear(&line);
		tone = screen_write_object(&top->objects[i], width, &line);
		show_line((int)(i - top->first) + 2, buf_str(&line),
		    attributes_of(tone, i == top->at));
	}
	buf_clear(&line);
	if (top->n != 0) /* whole, as far as there is room */
		screen_write_why(&top->objects[top->at], &line);
	show_line(LINES - 2, buf_str(&line), A_BOLD);
	buf_clear(&line);
	if (top->said.len != 0)
		buf_add_str(&line, buf_str(&top->said));
	else
		buf_printf(&line, "Enter explain  f force  r release  "
		    "/ find%s%s  q quit", *top->filter == '\0' ? "" : ": ",
		    top->filter);
	show_line(LINES - 1, buf_str(&line), A_NORMAL);
	refresh();
	buf_fini(&line);
}

/* -- questions --------------------------------------------------------------------- */

/* Takes what was complained of: its last line is shown until something else is. */
static void
take_complaints(struct top *top)
{
	char text[1024];
	ssize_t n = pread(terminal.complaints, text, sizeof(text), 0);

	buf_clear(&top->said);
	while (n > 0 && text[n - 1] == '\n')
		n--;
	for (ssize_t i = 0; i < n; i++)
		buf_add_byte(&top->said, text[i] == '\n' ? ' ' : text[i]);
	IGNORE_RESULT(ftruncate(terminal.complaints, 0));
	IGNORE_RESULT(lseek(terminal.complaints, 0, SEEK_SET));
}

static void
hang_up(struct top *top)
{
	client_close(top->client);
	arena_free(top->connection);
	top->client = NULL;
	top->connection = NULL;
}

static bool
ask(struct top *top, struct arena *arena, const char *cmd,
    const struct wire_field args[], struct value *ret)
{
	struct client_answer answer = { .code = OK };
	enum exit_code code = EXIT_OK;

	if (top->client == NULL) {
		top->connection = arena_new();
		code = client_open(&top->options, top->connection,
		    &top->client);
	}
	if (code == EXIT_OK) {
		client_use(top->client, arena);
		code = client_ask(top->client, cmd, wire_object(arena, args),
		    STR(""));
	}
	if (code == EXIT_OK)
		code = client_answer(top->client, false, &answer);
	if (code == EXIT_OK)
		*ret = answer.result;
	else if (answer.code == OK)
		hang_up(top);
	return code == EXIT_OK;
}

#define PAGE(FIELD) FIELD(objects, LIST, REQUIRED, "a page of them")
WIRE_STRUCT(page, PAGE)

static void
renew(struct top *top)
{
	const struct wire_field none[] = { { NULL, VALUE_UNDEF } };
	const struct wire_field which[] = { { "limit", value_int(TOP_OBJECTS) },
		{ "filter", value_string_c(top->filter) },
		{ NULL, VALUE_UNDEF } };
	struct arena *arena = arena_new();
	struct value now, objects;
	struct page page;

	if (!ask(top, arena, "board now", none, &now) ||
	    !ask(top, arena, "board objects", which, &objects)) {
		take_complaints(top);
		top->lost = true;
		arena_free(arena); /* what was known stays */
		return;
	}
	if (top->lost)
		buf_clear(&top->said);
	top->lost = false;
	arena_free(top->arena);
	top->arena = arena;
	top->now = now;
	page_read(objects, &page);
	top->n = value_defined(page.objects) ?
	    MIN(page.objects.len, (uint32_t)TOP_OBJECTS) :
	    0;
	for (size_t i = 0; i < top->n; i++) {
		screen_object_read(page.objects.items[i], &top->objects[i]);
		if (str_eq_c(top->objects[i].key, top->selected))
			top->at = i;
	}
	top->at = MIN(top->at, top->n == 0 ? 0 : top->n - 1);
}

/* -- what keys do ------------------------------------------------------------------- */

static void
show_question(const char *question, const char *typed)
{
	struct buf line = { 0 };

	buf_printf(&line, "%s%s", question, typed);
	show_line(LINES - 1, buf_str(&line), A_BOLD);
	move(LINES - 1, MIN((int)utf8_count(buf_str(&line)), COLS - 1));
	buf_fini(&line);
}

/* Asks who looks, in the last line. False where Escape ended it: `answer` stays. */
static bool
type(const char *question, char answer[TOP_TYPED_MAX])
{
	char typed[TOP_TYPED_MAX] = "";
	size_t len = 0;
	int key = 0;

	curs_set(1);
	nodelay(stdscr, FALSE);
	while (key != '\n' && key != KEY_ENTER && key != KEY_ESCAPE &&
	    key != ERR) {
		show_question(question, typed);
		key = getch();
		if (key >= ' ' && key <= 0xff && key != KEY_DELETE &&
		    len < TOP_TYPED_MAX - 1)
			typed[len++] = (char)key;
		else if (key == KEY_BACKSPACE || key == KEY_DELETE ||
		    key == '\b')
			/* All bytes of a character. */
			while (len > 0 && (typed[--len] & 0xc0) == 0x80)
				;
		typed[len] = '\0';
	}
	nodelay(stdscr, TRUE);
	curs_set(0);
	if (key == KEY_ESCAPE || key == ERR)
		return false;
	memcpy(answer, typed, len + 1);
	return true;
}

/* Shows a text that may be longer than the screen. */
static void
read_text(struct str text)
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
				show_line((int)(line - first),
				    str_from(rest.p, len), A_NORMAL);
			len += end >= 0;
			rest = str_from(rest.p + len, rest.len - len);
		}
		show_line(LINES - 1, STR("Up, Down  q back"), A_BOLD);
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
	const struct wire_field args[] = { { "key", value_string(object->key) },
		{ NULL, VALUE_UNDEF } };
	struct buf text = { 0 };
	struct value result;

	if (!ask(top, top->arena, "explain", args, &result))
		return;
	explain_write(result, &text);
	read_text(buf_str(&text));
	buf_fini(&text);
}

static void
force(struct top *top, const struct screen_object *object)
{
	char what[TOP_TYPED_MAX], time[TOP_TYPED_MAX], note[TOP_TYPED_MAX];
	struct value ignored;
	int64_t ns = 0;
	char *end;
	long long replicas;

	if (!type(object->circuit ? "open or closed? " : "how many replicas? ",
		what) || what[0] == '\0')
		return;
	replicas = strtoll(what, &end, 10);
	if (!object->circuit && *end != '\0') {
		IGNORE_RESULT(client_complain(EXIT_USAGE, "invalid replica "
		    "count: %s", what));
		return;
	}
	if (!type("for how long (30m, 2h; nothing: until it is released)? ",
		time))
		return;
	if (time[0] != '\0' && !clock_parse_duration(time, &ns)) {
		IGNORE_RESULT(client_complain(EXIT_USAGE, "%s is no time", time));
		return;
	}
	if (!type("why? ", note) || note[0] == '\0')
		return;
	IGNORE_RESULT(ask(top, top->arena,
	    object->circuit ? "circuit force" : "target set",
	    (const struct wire_field[]){ { "key", value_string(object->key) },
		{ "state",
		    object->circuit ? value_string_c(what) : VALUE_UNDEF },
		{ "replicas",
		    object->circuit ? VALUE_UNDEF : value_int(replicas) },
		{ "for_ns", ns == 0 ? VALUE_UNDEF : value_int(ns) },
		{ "note", value_string_c(note) }, { NULL, VALUE_UNDEF } },
	    &ignored));
}

static void
release(struct top *top, const struct screen_object *object)
{
	char note[TOP_TYPED_MAX];
	struct value ignored;

	if (type("why is it released? ", note) && note[0] != '\0')
		IGNORE_RESULT(ask(top, top->arena,
		    object->circuit ? "circuit release" : "target resume",
		    (const struct wire_field[]){
			{ "key", value_string(object->key) },
			{ "note", value_string_c(note) },
			{ NULL, VALUE_UNDEF } },
		    &ignored));
}

/* The chosen line stays that, wherever it goes when all is asked anew. */
static void
choose(struct top *top)
{
	struct str key = top->n == 0 ? STR("") : top->objects[top->at].key;

	key.len = MIN(key.len, sizeof(top->selected) - 1);
	memcpy(top->selected, key.p, key.len);
	top->selected[key.len] = '\0';
}

static void
act(struct top *top, int key)
{
	const struct screen_object *object = &top->objects[top->at];

	if (top->n != 0) /* it may have come there just before the key */
		show_line(LINES - 2, object->key, A_BOLD);
	if (key == '/')
		IGNORE_RESULT(type("find (words of a key, or open, stuck, held): ",
		    top->filter));
	else if (top->n == 0)
		return;
	else if (key == 'f')
		force(top, object);
	else if (key == 'r')
		release(top, object);
	else
		explain(top, object);
	take_complaints(top);
}

/* True where what is shown may have changed. */
static bool
press(struct top *top, int key)
{
	size_t last = top->n == 0 ? 0 : top->n - 1;
	bool acts = key == '\n' || key == KEY_ENTER || key == 'e' ||
	    key == 'f' || key == 'r' || key == '/';

	if (key == 'q')
		top->ends = true;
	else if (key == KEY_DOWN || key == 'j')
		top->at = MIN(top->at + 1, last);
	else if (key == KEY_UP || key == 'k')
		top->at -= top->at > 0;
	else if (key == KEY_NPAGE)
		top->at = MIN(top->at + room(), last);
	else if (key == KEY_PPAGE)
		top->at -= MIN(top->at, room());
	choose(top);
	if (acts)
		act(top, key);
	return acts;
}

/* -- the command -------------------------------------------------------------------- */

static void
watch(struct top *top)
{
	int64_t next_ms = 0;
	int key;

	while (!top->ends) {
		int64_t now_ms = clock_mono_ns() / NS_PER_MS;

		if (now_ms >= next_ms) {
			renew(top);
			next_ms = clock_mono_ns() / NS_PER_MS + TOP_PERIOD_MS;
		}
		show_all(top);
		if (!terminal_wait(next_ms - clock_mono_ns() / NS_PER_MS))
			return;
		while (!top->ends && (key = getch()) != ERR)
			if (press(top, key))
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
	if (!terminal_take())
		return client_complain(EXIT_USAGE, "this needs a terminal, of a "
		    "kind that TERM names: regent status says once how all "
		    "stands");
	IGNORE_RESULT(atexit(terminal_leave));
	watch(top);
	move(LINES - 1, 0); /* where there is no other screen to go back to */
	clrtoeol();
	refresh();
	terminal_leave();
	hang_up(top);
	arena_free(top->arena);
	buf_fini(&top->said);
	return EXIT_OK;
}

static const struct option top_table[] = { CLIENT_OPTIONS, { 0 } };

const struct command command_top = {
	.name = "top",
	.arguments = "",
	.summary = "Show a live view of targets and circuits",
	.about =
	    "Objects that need attention are listed first: ! marks an open "
	    "circuit or a stuck target, ? a warning and = an operator "
	    "override. Targets show their observed, desired and maximum "
	    "replicas and their last change. Circuits show their effective "
	    "state and error rate. Keys: Enter explains the selected object, "
	    "f sets an override, r removes it, / filters, Escape cancels a "
	    "prompt and q quits. Times are in UTC.",
	.options = top_table,
	.options_size = sizeof(struct top_options),
	.run = run_top,
};
