/* regent backup and regent restore: the state of a cluster as a file, and back. */
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/client/client.h"

enum {
	BACKUP_BYTES_MAX = 512 << 20,
	RESTORE_PIECE = 1 << 20, /* bytes of a request: whole pieces of the log */
	TIMEOUT_S = 60, /* a large state takes its time */
};

struct backup_options {
	struct client_options client;
	const char *note;
	bool yes;
};

static const struct backup_options defaults = {
	.client = { .timeout_ns = TIMEOUT_S * NS_PER_S },
};

static const struct option backup_table[] = { CLIENT_OPTIONS, { 0 } };
static const struct option restore_table[] = { CLIENT_OPTIONS,
	{ "note", 'n', OPTION_TEXT, offsetof(struct backup_options, note),
	    "TEXT", "Record a reason in the audit log", NULL },
	{ "yes", 'y', OPTION_FLAG, offsetof(struct backup_options, yes), NULL,
	    "Do not prompt for confirmation", NULL },
	{ 0 } };

/* -- a file that is being written ------------------------------------------- */

/* Until all of it came, a file has another name. */
struct output {
	const char *file; /* NULL = standard output */
	const char *folder; /* where it is */
	char *part; /* NULL = it is written in its place */
	int fd;
	struct sha256 *sha; /* of what came but the last bytes, the digest */
	char last[SHA256_SIZE];
	size_t n_last;
};

/* The file that links lead to, if there is one. */
static const char *
behind_links(struct arena *arena, const char *file)
{
	char *found = realpath(file, NULL);
	const char *kept = found == NULL ? file : arena_strdup(arena, found);

	free(found);
	return kept;
}

/* A pipe or a device must stay what it is, and so must a link to nothing. */
static bool
is_replaced(const char *file)
{
	struct stat info;

	return lstat(file, &info) != 0 || S_ISREG(info.st_mode);
}

static enum err
output_open(struct arena *arena, const char *file, struct output *ret,
    struct diag *diag)
{
	*ret = (struct output){ .fd = STDOUT_FILENO };
	if (strcmp(file, "-") != 0) {
		int flags = O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC;

		ret->file = file = behind_links(arena, file);
		if (is_replaced(file)) {
			ret->folder = dirname(arena_strdup(arena, file));
			ret->part = arena_printf(arena, "%s.part", file);
			file = ret->part;
			flags |= O_NOFOLLOW;
		}
		ret->fd = open(file, flags, 0600);
		if (ret->fd < 0)
			return err_errno(diag, file);
	}
	ret->sha = sha256_new();
	return OK;
}

static enum err
output_write(struct output *output, struct str bytes, struct diag *diag)
{
	size_t keep = MIN(bytes.len, (size_t)SHA256_SIZE);
	size_t old = MIN(output->n_last, SHA256_SIZE - keep);

	/* The newest bytes may be the digest: those before them are not. */
	sha256_add(output->sha, output->last, output->n_last - old);
	memmove(output->last, output->last + output->n_last - old, old);
	sha256_add(output->sha, bytes.p, bytes.len - keep);
	memcpy(output->last + old, bytes.p + bytes.len - keep, keep);
	output->n_last = old + keep;
	return file_write_all(output->fd, bytes.p, bytes.len, diag);
}

/* What came is whole: now it gets its name, and keeps it if the power fails. */
static enum err
output_finish(struct output *output, struct diag *diag)
{
	unsigned char digest[SHA256_SIZE];

	sha256_finish(output->sha, digest);
	output->sha = NULL;
	if (output->n_last != sizeof(digest) ||
	    memcmp(digest, output->last, sizeof(digest)) != 0)
		return err_set(diag, ERR_CORRUPT,
		    "what came is not what was sent");
	if (output->file == NULL)
		return OK;
	if (fsync(output->fd) != 0 && errno != EINVAL) /* a pipe keeps none */
		return err_errno(diag, output->file);
	if (output->part == NULL)
		return OK;
	if (rename(output->part, output->file) != 0)
		return err_errno(diag, output->file);
	output->part = NULL;
	return file_sync_dir(output->folder, diag);
}

static void
output_close(struct output *output)
{
	sha256_free(output->sha);
	if (output->part != NULL)
		IGNORE_RESULT(unlink(output->part));
	if (output->file != NULL && output->fd >= 0)
		close(output->fd);
}

/* -- backup ----------------------------------------------------------------- */

#define MADE(FIELD) \
	FIELD(backup, U64, REQUIRED, "its number at that member") \
	FIELD(bytes, U64, REQUIRED, "how long it is") \
	FIELD(rows, U64, REQUIRED, "that it has") \
	FIELD(revision, U64, REQUIRED, "of the state") \
	FIELD(time, I64, REQUIRED, "of its last change")
WIRE_STRUCT(made, MADE)

static enum exit_code
question(struct client *client, const char *cmd, struct value args,
    struct str body, struct client_answer *ret)
{
	enum exit_code code = client_ask(client, cmd, args, body);

	return code == EXIT_OK ? client_answer(client, false, ret) : code;
}

/* Piece after piece, each in the place of the one before. */
static enum exit_code
fetch(struct client *client, struct arena *arena, const struct made *made,
    struct output *output, struct diag *diag)
{
	struct client_answer answer;
	uint64_t offset = 0;

	while (offset < made->bytes) {
		enum exit_code code;

		arena_reset(arena);
		code = question(client, "backup read", wire_object(arena,
		    (struct wire_field[]){
			{ "backup", wire_u64(arena, made->backup) },
			{ "offset", wire_u64(arena, offset) },
			{ NULL, VALUE_UNDEF } }), STR(""), &answer);
		if (code != EXIT_OK)
			return code;
		if (answer.body.len == 0 ||
		    answer.body.len > made->bytes - offset)
			return client_complain(EXIT_UNREACHABLE,
			    "the backup ends early");
		if (output_write(output, answer.body, diag) != OK)
			return client_complain_diag(EXIT_FAILED, diag);
		offset += answer.body.len;
	}
	return EXIT_OK;
}

/* On standard error where the backup itself goes to standard output. */
static void
tell(const struct call *call, const struct made *made)
{
	const struct backup_options *options = call->options;
	struct arena *arena = call->arena;
	struct value shown = wire_object(arena, (struct wire_field[]){
	    { "file", value_string_c(call->args[0]) },
	    { "revision", wire_u64(arena, made->revision) },
	    { "time", value_int(made->time) },
	    { "rows", wire_u64(arena, made->rows) },
	    { "bytes", wire_u64(arena, made->bytes) },
	    { NULL, VALUE_UNDEF } });

	if (strcmp(call->args[0], "-") != 0)
		show_value(&options->client, shown);
}

static enum exit_code
run_backup(const struct call *call)
{
	const struct backup_options *options = call->options;
	struct arena *arena = arena_new(); /* of one piece */
	struct client_answer answer;
	struct client *client = NULL;
	struct output output = { .fd = -1 };
	struct diag diag = { 0 };
	struct made made = { 0 };
	enum exit_code code = client_open(&options->client, arena, &client);

	if (code == EXIT_OK)
		code = question(client, "backup", VALUE_UNDEF, STR(""),
		    &answer);
	if (code == EXIT_OK)
		made_read(answer.result, &made);
	if (code == EXIT_OK &&
	    output_open(call->arena, call->args[0], &output, &diag) != OK)
		code = client_complain_diag(EXIT_FAILED, &diag);
	if (code == EXIT_OK)
		code = fetch(client, arena, &made, &output, &diag);
	if (code == EXIT_OK && output_finish(&output, &diag) != OK)
		code = client_complain_diag(EXIT_FAILED, &diag);
	output_close(&output);
	client_close(client);
	arena_free(arena);
	if (code == EXIT_OK)
		tell(call, &made);
	return code;
}

/* -- restore ---------------------------------------------------------------- */

/* Who types it is asked; a script was told already. */
static bool
is_meant(const struct call *call, const struct wire_backup *about)
{
	const struct backup_options *options = call->options;
	char time[RFC3339_MAX], line[8] = "";
	struct buf out = { 0 };

	if (options->yes || !isatty(STDIN_FILENO) ||
	    strcmp(call->args[0], "-") == 0)
		return true;
	clock_format_rfc3339(about->time, time);
	buf_printf(&out, "All that people wrote since %s is lost: bundles, "
	    "documents, roles,\nkeys, targets and circuits. (regent backup keeps "
	    "what is there now.) Go on? [y/N] ", time);
	command_complain(&out);
	buf_fini(&out);
	return fgets(line, sizeof(line), stdin) != NULL &&
	    (line[0] == 'y' || line[0] == 'Y');
}

/* Nothing is restored by these. */
static enum exit_code
send_pieces(struct client *client, struct arena *arena, struct str file,
    const char *sha256)
{
	struct client_answer answer;
	enum exit_code code = EXIT_OK;

	for (size_t at = 0; code == EXIT_OK && at < file.len;
	    at += RESTORE_PIECE) {
		arena_reset(arena);
		code = question(client, "restore put", wire_object(arena,
		    (struct wire_field[]){
			{ "sha256", value_string_c(sha256) },
			{ "offset", wire_u64(arena, at) },
			{ NULL, VALUE_UNDEF } }), str_from(file.p + at,
		    MIN(file.len - at, (size_t)RESTORE_PIECE)), &answer);
	}
	return code;
}

static enum exit_code
restore(const struct call *call, struct str file)
{
	const struct backup_options *options = call->options;
	struct arena *arena = arena_new();
	char sha256[SHA256_HEX_SIZE];
	struct client_answer answer;
	struct client *client = NULL;
	enum exit_code code = client_open(&options->client, arena, &client);

	sha256_hex(file.p, file.len, sha256);
	if (code == EXIT_OK)
		code = send_pieces(client, arena, file, sha256);
	if (code == EXIT_OK)
		code = question(client, "restore", wire_object(arena,
		    (struct wire_field[]){
			{ "sha256", value_string_c(sha256) },
			{ "size", wire_u64(arena, file.len) },
			{ "note", wire_text_c(options->note) },
			{ NULL, VALUE_UNDEF } }), STR(""), &answer);
	if (code == EXIT_OK)
		show_value(&options->client, answer.result);
	client_close(client);
	arena_free(arena);
	return code;
}

static enum exit_code
run_restore(const struct call *call)
{
	const char *path = strcmp(call->args[0], "-") == 0 ? "/dev/stdin" :
	    call->args[0];
	struct wire_backup about;
	struct buf file = { 0 };
	struct diag diag = { 0 };
	struct str rows;
	enum exit_code code;

	if (file_read(path, BACKUP_BYTES_MAX, &file, &diag) != OK)
		code = client_complain_diag(EXIT_REFUSED, &diag);
	else if (wire_backup_open(call->arena, buf_str(&file), &about, &rows,
	    &diag) != OK)
		code = client_complain(EXIT_REFUSED, "%s: %s", call->args[0],
		    diag.text);
	else if (!is_meant(call, &about))
		code = client_complain(EXIT_REFUSED, "nothing was changed");
	else
		code = restore(call, buf_str(&file));
	buf_fini(&file);
	return code;
}

/* -- the commands ----------------------------------------------------------- */

const struct command command_backup = {
	.name = "backup",
	.arguments = "FILE",
	.args_min = 1,
	.args_max = 1,
	.summary = "Save a backup of the cluster state to a file",
	.about = "Any member can take a backup while the cluster is running. "
	    "Use - as FILE to write to standard output. A backup contains "
	    "bundles and their active versions, data documents, targets and "
	    "circuits with their replica counts and overrides, roles, public "
	    "signing keys and registered agents. It contains no private "
	    "keys, decision history or audit log. The default timeout is 1m.",
	.options = backup_table,
	.defaults = &defaults,
	.options_size = sizeof(struct backup_options),
	.run = run_backup,
};

const struct command command_restore = {
	.name = "restore",
	.arguments = "FILE",
	.args_min = 1,
	.args_max = 1,
	.summary = "Restore the cluster state from a backup",
	.about = "Restore into the original cluster or a new one. All members "
	    "switch atomically, and agents resynchronize automatically. "
	    "Configuration changes made after the backup are lost. Objects "
	    "that still exist keep their runtime state: a target keeps its "
	    "replica count, within the restored bounds and unless it has an "
	    "override, and an open circuit stays open. The audit log is kept "
	    "and records the restore.",
	.options = restore_table,
	.defaults = &defaults,
	.options_size = sizeof(struct backup_options),
	.run = run_restore,
};
