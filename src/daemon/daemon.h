/* Process support shared by regentd and regent-agent: configuration, signals,
 * systemd notification and certificate reload.
 *
 * Each daemon has one table of configuration keys. A key is also a flag
 * (`data-dir: ...` and `--data-dir`), and a flag overrides the file. An unknown
 * key is rejected with a suggestion.
 *
 * Call these functions on the main thread, which runs the event loop. */
#pragma once

#include <uv.h>

#include "net/pki/pki.h"
#include "value/value.h"

enum config_type {
	CONFIG_TEXT, /* const char * */
	/* const char *. In the file, a relative path starts at the file's directory.
	 * "-" and URLs are left alone. */
	CONFIG_PATH,
	CONFIG_TEXTS, /* struct config_list. The flag may be repeated. */
	/* struct config_list, for a command line. The flag takes every
	 * argument up to the next one that starts with "--". */
	CONFIG_WORDS,
	CONFIG_BOOL, /* bool */
	CONFIG_NUMBER, /* uint64_t between min and max */
	CONFIG_DURATION, /* uint64_t in the key's unit: "ms" or "s" */
	CONFIG_SIZE, /* uint64_t in MiB, written with MiB, GiB or TiB */
	/* struct value with any YAML. The flag takes YAML text, such as {a: [1, 2]}. */
	CONFIG_TREE,
};

struct config_list {
	const char **items;
	size_t n;
};

struct config_key {
	const char *name; /* NULL ends the table. */
	enum config_type type;
	size_t offset; /* Offset of the field in the program's struct. */
	/* Default, written as in the file. NULL means empty, 0 or false, and is
	 * required for CONFIG_TREE. */
	const char *default_value;
	uint64_t min, max; /* Bounds of the field of a number, duration or size. */
	const char *unit; /* Of a duration's field; otherwise "". */
	const char *help; /* One or more sentences. */
	/* Shown by --example if there is no default. For CONFIG_TREE,
	 * commented-out lines. */
	const char *example;
	/* NULL-terminated names of the parts that are like CONFIG_PATH: NAME=VALUE
	 * options in a text or a list's items, or fields at the second level of a tree. */
	const char *const *paths;
	bool reloadable; /* See reload.h. */
	bool common; /* A normal installation may need it. The others are listed as advanced. */
};

/* Follows the help text in the row of a key that SIGHUP applies. */
#define CONFIG_RELOADABLE .reloadable = true
/* The same for a key that is not advanced. */
#define CONFIG_COMMON .common = true

enum {
	CONFIG_FILE_MAX = 1 << 20, /* Size limit of the file, in bytes. */
	CONFIG_KEYS_MAX = 128,
	CONFIG_TEXTS_MAX = 64, /* Item limit of a list. */
};

enum config_result {
	CONFIG_OK,
	CONFIG_CHECK, /* Like CONFIG_OK, but --check was given: validate and exit. */
	CONFIG_SHOWN, /* Help or the version was printed; exit with success. */
	CONFIG_INVALID, /* The diag has the reason. */
};

struct config_section { /* A section of the man page. */
	const char *title; /* NULL ends the list. */
	const char *text; /* Paragraphs, separated by blank lines. */
	const char *example; /* Sample configuration, or NULL. */
};

struct config_program {
	const char *name; /* "regentd" */
	const char *summary; /* One line, for --help. */
	const char *about; /* Description for the man page, or NULL. */
	const char *const *subcommands; /* NULL-terminated subcommands, or NULL. */
	const struct config_key *keys;
	const struct config_section *sections; /* May be NULL. */
	bool limits; /* List base/resource_limits.def in the man page. */
};

/* Fills the zeroed `config` from the defaults, the --config file and the flags,
 * and initializes the logger. Stores the subcommand,
 * or NULL, in `*ret_subcommand`. Strings are allocated in `arena` or borrowed from
 * `argv`. Returns CONFIG_SHOWN after printing --help, --version, --example or
 * --man. */
enum config_result config_load(const struct config_program *program, int argc, char **argv,
    struct arena *arena, void *config, const char **ret_subcommand, struct diag *diag);
/* Works like config_load() in a running daemon. It prints nothing, and rejects a file
 * that cannot be read twice, such as a pipe. */
[[nodiscard]] enum err config_load_again(const struct config_program *program, int argc,
    char **argv, struct arena *arena, void *config, struct diag *diag);
/* Appends a commented example configuration file. */
void config_example(const struct config_program *program, struct buf *out);

/* Flushes the log and calls _exit(). Any thread or signal handler may call it. */
[[noreturn]] void daemon_exit(int status);
/* Applies the validated keys log-format and verbose. */
void daemon_configure_log(const char *format_name, bool verbose);

/* Sends a state such as "READY=1" to systemd, as sd_notify(3) does. Does
 * nothing if NOTIFY_SOCKET is unset. */
void daemon_notify(const char *text);

/* Takes over SIGTERM and SIGINT, which from now on end the process with status 0, also
 * as process 1 of a container. Call it once, before any thread that accepts signals starts. */
void daemon_watch_stop_signals(void);

/* Executes the program again, or exits if it is stopping. A stop signal that arrives meanwhile
 * reaches the new program. It returns only on failure, and the caller must then exit. */
void daemon_reexec(char **argv);

/* Calls `stop` once on the loop's thread after SIGTERM or SIGINT. If the process is
 * still running 4 s after that signal, or gets a second one, it logs an error and exits,
 * whatever its threads are doing. SIGPIPE is ignored. Call it once, after
 * daemon_watch_stop_signals(). The loop must never be closed. */
void daemon_handle_stop_signals(uv_loop_t *loop, void (*stop)(void *data), void *data);

/* Names the step of the shutdown that starts now, for the log line of a forced exit.
 * `step` must be a string literal. */
void daemon_set_shutdown_step(const char *step);

struct daemon_credentials;

/* Starts polling the directory of `pki`, which is borrowed, for a rotated
 * certificate, and logs a warning when expiry is near. Calls `on_change`
 * immediately and after each reload. */
struct daemon_credentials *daemon_credentials_new(uv_loop_t *loop, struct pki *pki,
    void (*on_change)(const struct pki *pki, void *data), void *data);

/* Stops polling. Accepts NULL. */
void daemon_credentials_free(struct daemon_credentials *credentials);
/* Logs the result of reloading the bearer token file. It is a callback for the
 * HTTP server. */
void daemon_log_token_reload(const struct diag *diag);
/* Logs a rate-limited warning from a server, such as a reached connection
 * limit. `text` comes from log_vformat(). */
void daemon_log_warning(const char *text);
