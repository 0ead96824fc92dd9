/* The front door of daemon: what regentd and regent-agent share as programs.
 *
 * Configuration: one commented YAML file and flags, from one table per
 * program. Each key is also a flag (`listen-feed: ...` and `--listen-feed`);
 * a flag wins over the file. Unknown keys are refused with the nearest name.
 *
 * Running: signals, readiness for systemd, and an end within seconds. */
#pragma once

#include <stdbool.h>
#include <uv.h>

#include "base/deprecated.h"
#include "net/pki/pki.h"
#include "value/value.h"

enum config_type {
	CONFIG_TEXT, /* const char * */
	CONFIG_TEXTS, /* struct config_texts; the flag may be repeated */
	CONFIG_WORDS, /* struct config_texts; a command: the flag takes all
		       * words up to the next one that begins with "--" */
	CONFIG_BOOL, /* bool */
	CONFIG_NUMBER, /* uint64_t; min..max of the row */
	CONFIG_DURATION, /* uint64_t in the key's unit: "us", "ms" or "s" */
	CONFIG_TREE, /* struct value: whatever the file has there; the flag
		      * takes it as YAML text, such as {a: [1, 2]} */
};

struct config_texts {
	const char **items;
	size_t n;
};

struct config_key {
	const char *name; /* NULL ends the table */
	enum config_type type;
	size_t offset; /* of the field in the program's structure */
	const char *fallback; /* as in the file; NULL = empty, 0, false; none
			       * of a CONFIG_TREE */
	uint64_t min, max; /* CONFIG_NUMBER */
	const char *unit; /* "ms", "bytes", or "" */
	const char *help; /* a sentence */
	const char *example; /* in --example, where there is no fallback; of a
			      * CONFIG_TREE commented lines */
};

enum {
	CONFIG_FILE_MAX = 1 << 20, /* bytes of a configuration file */
	CONFIG_TEXTS_MAX = 64, /* items of a list */
};

enum config_result {
	CONFIG_OK,
	CONFIG_SHOWN, /* --help, --version or --example: end with success */
	CONFIG_BAD, /* the diag says why */
};

struct config_section { /* of the manual */
	const char *title; /* "PROXIES"; NULL ends the list */
	const char *text; /* paragraphs, with an empty line between them */
	const char *example; /* lines of the configuration, or NULL */
};

struct config_program {
	const char *name; /* "regentd" */
	const char *summary; /* one line for --help */
	const char *about; /* a paragraph for the manual, or NULL */
	const char *const *words; /* sub-commands, ends with NULL; or NULL */
	const struct config_key *keys;
	const struct config_section *sections; /* or NULL */
	bool limits; /* the manual lists those of base/resource_limits.def */
	enum deprecated_kind aliases; /* The old names of its keys. */
};

/* Fills `config` (zeroed) from the defaults, the file that --config names, and
 * the flags. `*ret_word` is the sub-command, or NULL. All text lives in
 * `arena`. --help, --version, --example and --man print to standard output. */
enum config_result config_load(const struct config_program *program, int argc,
    char **argv, struct arena *arena, void *config, const char **ret_word,
    struct diag *diag);
/* Appends the commented example file, from the table. */
void config_example(const struct config_program *program, struct buf *out);

/* Sends a line such as "READY=1" to systemd, where it listens. */
void daemon_notify(const char *text);
/* Calls `fn` once at SIGTERM or SIGINT; a second signal ends the process at
 * once. SIGPIPE is ignored. */
struct daemon_signals;
struct daemon_signals *daemon_signals_new(uv_loop_t *loop,
    void (*fn)(void *data), void *data);
void daemon_signals_free(struct daemon_signals *signals); /* NULL is fine */

/* Looks after credentials that were opened before: takes what comes into their
 * folder, and warns in the log when they end soon. `tell` is called now, and
 * whenever there are new ones. */
struct daemon_credentials;
struct daemon_credentials *daemon_credentials_new(uv_loop_t *loop,
    struct pki *pki, void (*tell)(const struct pki *pki, void *data),
    void *data);
void daemon_credentials_free(struct daemon_credentials *credentials);
/* Logs that the file of tokens was read again, or why it could not be used
 * (http_config.tell). */
void daemon_tokens_tell(const struct diag *diag);
/* Logs that places have run out (http_config.crowded). */
void daemon_crowded_tell(const char *text);
