/* A conversation with a controller, over its admin socket or from another machine.
 *
 * Where it is say the options, then the environment, then the file of contexts;
 * else it is where regentd puts its socket by default. Blocking: a command asks
 * once and waits. */
#pragma once

#include "cli/core/command.h"
#include "cli/core/escape.h"
#include "cli/client/context_file.h"
#include "api/wire/wire.h"

/* What every command that talks to a controller takes; the first member of
 * its options. */
struct client_options {
	const char *socket, *context, *pki;
	struct option_list servers;
	int64_t timeout_ns;
	bool json, stale;
	/* Where show_value and show_rows put what is JSON, instead of printing it;
	 * NULL = they print. */
	struct value *shown;
};

/* The rows of a command's table of options for them. */
#define CLIENT_OPTIONS_WHERE \
	{ "socket", 's', OPTION_TEXT, \
	    offsetof(struct client_options, socket), "PATH", \
	    "Connect to this admin socket (env REGENT_SOCKET, default " \
	    CONTEXT_SOCKET_DEFAULT ")", NULL }, \
	{ "server", 0, OPTION_WORDS, \
	    offsetof(struct client_options, servers), "HOST:PORT", \
	    "Connect to a remote controller; several are tried in order (env " \
	    "REGENT_SERVER)", NULL }, \
	{ "pki", 0, OPTION_TEXT, offsetof(struct client_options, pki), \
	    "FOLDER", "Use the client certificate in this directory with " \
	    "--server (env REGENT_PKI)", NULL }
#define CLIENT_OPTION_JSON \
	{ "json", 'j', OPTION_FLAG, offsetof(struct client_options, json), \
	    NULL, "Print JSON", NULL }
/* Of those that read. */
#define CLIENT_OPTION_STALE \
	{ "stale", 0, OPTION_FLAG, offsetof(struct client_options, stale), \
	    NULL, "Read the controller's local state without contacting the " \
	    "leader, and report its age", NULL }
/* Of those that change one: `at` is where the number stands. */
#define OPTION_IF_REVISION(at) \
	{ "if-revision", 0, OPTION_NUMBER, at, "N", \
	    "Fail unless the object is at this revision; 0 means that it must " \
	    "not exist", NULL }
/* Of those that put something in a region. */
#define OPTION_NEW_REGION(at) \
	{ "new-region", 0, OPTION_FLAG, at, NULL, \
	    "Create the region if it does not exist", NULL }
#define CLIENT_OPTIONS CLIENT_OPTIONS_WHERE, \
	{ "context", 0, OPTION_TEXT, \
	    offsetof(struct client_options, context), "NAME", \
	    "Use this context (env REGENT_CONTEXT); \"all\" runs status, list " \
	    "commands, bundle push and bundle rollback in every context", NULL }, \
	{ "timeout", 't', OPTION_DURATION, \
	    offsetof(struct client_options, timeout_ns), "TIME", \
	    "Wait this long for a response (default 10s)", NULL }, \
	CLIENT_OPTION_JSON

struct client;

struct client_answer {
	enum err code;
	const char *text; /* "" = none */
	struct value result; /* UNDEF = none */
	struct str body;
	bool more; /* further answers follow */
	struct str next; /* there are more rows, behind this cursor; "" = none */
};

/* Is the command for all clusters that have a name here? */
bool client_asks_all(const struct client_options *options);
/* Of several that are asked this is the one: complaints begin with its name. NULL =
 * there is one only. */
void client_asks(const char *context);
/* Says on standard error why, and returns the code. */
enum exit_code client_complain(enum exit_code code, const char *fmt, ...)
    PRINTF_LIKE(2, 3);
/* The same of an error, with the file where it is. */
enum exit_code client_complain_diag(enum exit_code code,
    const struct diag *diag);
/* A file's text, or standard input's for "-"; complains on standard error. */
MUST_CHECK enum exit_code client_read(struct arena *arena, const char *file,
    size_t max, struct str *ret);
/* Connects and says hello; complains on standard error on failure. */
MUST_CHECK enum exit_code client_open(const struct client_options *options,
    struct arena *arena, struct client **ret);
void client_close(struct client *client); /* NULL is fine */
/* Asks. A write carries an id, so that a repeat is done once. */
MUST_CHECK enum exit_code client_ask(struct client *client, const char *cmd,
    struct value args, struct str body);
/* Waits for an answer. Answers that are errors are complained of and become
 * the exit code. With `wait` there is no time-out. */
MUST_CHECK enum exit_code client_answer(struct client *client, bool wait,
    struct client_answer *ret);
/* The same, but an error that the controller answers is in `ret` alone, */
MUST_CHECK enum exit_code client_hear(struct client *client, bool wait,
    struct client_answer *ret);
/* until it is complained of; its exit code. */
enum exit_code client_refused(const struct client_answer *answer);

/* The number of a bundle's version, as people write it; 0 = the text is none. */
uint64_t client_version(const char *text);

/* Where the next answers are made, for who gets them without an end. */
void client_use(struct client *client, struct arena *arena);

/* One question, one answer. */
MUST_CHECK enum exit_code client_call(const struct client_options *options,
    struct arena *arena, const char *cmd, struct value args, struct str body,
    struct value *ret_result);

/* Rows of a list that comes in pages. */
struct client_rows {
	struct value all; /* an array */
	struct str cluster; /* whose they are: its id */
	bool more; /* there are others, beyond the limit */
};
/* Asks until all rows are there, or `limit` of them (0 = all). */
MUST_CHECK enum exit_code client_list(const struct client_options *options,
    struct arena *arena, const char *cmd, struct value args, uint64_t limit,
    struct client_rows *ret);

/* -- showing -------------------------------------------------------------------- */

/* A column of a list of rows for people. */
struct show_column {
	const char *head;
	const char *path; /* "spec.max": of the row */
	bool time; /* nanoseconds since 1970, shown as UTC */
};

/* Appends the rows as a table. */
void rows_text(struct value rows, const struct show_column columns[],
    struct buf *out);
/* Prints the rows as a table, or as JSON. */
void show_rows(const struct client_options *options, struct value rows,
    const struct show_column columns[]);
/* Prints a value as indented JSON with `json`, else as YAML-like lines. */
void show_value(const struct client_options *options, struct value value);
/* Nanoseconds since 1970 as UTC; as show_text where it is no such number. */
void show_time(struct value value, struct buf *out);
/* The same text, in the arena. */
const char *show_time_kept(struct arena *arena, int64_t ns);
/* Notes on standard error that a list was cut off after `n_rows` rows. Prints
 * nothing with --json. */
void show_truncated(const struct client_options *options, int n_rows);
