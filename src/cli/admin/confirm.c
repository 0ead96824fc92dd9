/* On a terminal, and with --strict, the command is asked for carefully: where the trial
 * finds something the controller does nothing, and tells. Who says yes has it done by
 * asking again. */
#include "cli/admin/confirm.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/limit.h"
#include "cli/rego/input_schemas.h"

/* What the controller's trial.c found. */
#define FOUND(FIELD) \
	FIELD(differs, ANY, OPTIONAL, "objects: {key, now, then}") \
	FIELD(more, U64, OPTIONAL, "that are not named") \
	FIELD(tried, U64, OPTIONAL, "objects") \
	FIELD(left, U64, OPTIONAL, "objects for which there was no time") \
	FIELD(why_not, STR, OPTIONAL, "nothing was tried at all")
WIRE_STRUCT(found, FOUND)

static void
tell(struct value value)
{
	static const struct show_column columns[] = {
		{ "TARGET OR CIRCUIT", "key", false },
		{ "NOW", "now", false },
		{ "THEN", "then", false },
		{ NULL, NULL, false },
	};
	struct buf out = { 0 };
	struct found found;

	found_read(value, &found);
	if (found.differs.tag == VALUE_ARRAY && found.differs.len != 0) {
		buf_add_c(&out, "With the input of this moment the policies "
		    "answer otherwise than those that decide now:\n");
		rows_text(found.differs, columns, &out);
	}
	if (found.more != 0)
		buf_printf(&out, "and %" PRIu64 " more\n", found.more);
	if (found.left != 0)
		buf_printf(&out, "%" PRIu64 " targets and circuits were tried, "
		    "and %" PRIu64 " were not: there was no time\n",
		    found.tried, found.left);
	if (found.why_not.len != 0)
		buf_printf(&out, "The policies were not tried on the live "
		    "input: " STR_FMT "\n", STR_ARG(found.why_not));
	command_complain(&out);
	buf_fini(&out);
}

static bool
is_meant(void)
{
	struct buf out = { 0 };
	char line[8] = "";

	buf_add_c(&out, "Are they to decide all the same? [y/N] ");
	command_complain(&out);
	buf_fini(&out);
	return fgets(line, sizeof(line), stdin) != NULL &&
	    (line[0] == 'y' || line[0] == 'Y');
}

static bool
has_reader(const struct careful_options *careful)
{
	return !careful->yes && isatty(STDIN_FILENO) && isatty(STDERR_FILENO);
}

/* Does it take longer to compile than a controller allows? Nothing stops a compiler: so a
 * process of its own finds out. */
static bool
takes_too_long(const struct bundle *bundle)
{
	const struct itimerval limit = { .it_value.tv_sec = LIMIT_VET_S };
	const struct rego_options how = { .print = true, .host = true,
		.only_check = true };
	struct rego_policy *policy;
	int status = 0;
	pid_t pid = fork();

	if (pid == 0) {
		IGNORE_RESULT(setitimer(ITIMER_PROF, &limit, NULL));
		_exit(rego_compile(bundle->sources, bundle->n_policies, &how,
		    &policy, &(struct rego_errors){ .arena = arena_new() }) != OK);
	}
	return pid > 0 && waitpid(pid, &status, 0) == pid && WIFSIGNALED(status);
}

enum exit_code
careful_names(const struct careful_options *careful,
    const struct client_options *options, struct arena *arena,
    const char *region, struct str archive)
{
	const struct bundle_how how = { .unverified = true };
	struct buf found = { 0 };
	struct bundle bundle;
	enum exit_code code;

	if (bundle_read_archive_how(arena, archive, &how, &bundle, NULL) != OK ||
	    takes_too_long(&bundle))
		return EXIT_OK; /* the controller says why */
	code = inputs_misspelt(arena, options, region, &bundle, &found);
	if (code == EXIT_OK && found.len != 0) {
		command_complain(&found);
		if (careful->strict || (has_reader(careful) && !is_meant()))
			code = client_complain(EXIT_REFUSED,
			    "nothing was changed");
	}
	buf_fini(&found);
	return code;
}

/* People have read it above. */
static struct value
without_trial(struct arena *arena, struct value result)
{
	struct value_pair *pairs = arena_array(arena, result.len,
	    sizeof(*pairs));
	size_t n = 0;

	for (uint32_t i = 0; i < result.len; i++)
		if (!str_eq_c(value_str(result.pairs[i].key), "trial"))
			pairs[n++] = result.pairs[i];
	return value_object_from(pairs, n);
}

#define ANSWERED(FIELD) FIELD(trial, ANY, OPTIONAL, "what it found")
WIRE_STRUCT(answered, ANSWERED)

enum exit_code
careful_call(const struct careful_options *careful,
    const struct client_options *options, struct arena *arena, const char *cmd,
    struct value args, struct str body)
{
	bool asks = has_reader(careful);
	bool waits = careful->strict || asks;
	struct answered answered;
	struct value result;
	enum exit_code code;

	if (careful->change != UINT64_MAX)
		args = value_object_with(arena, args, value_string_c("change"),
		    wire_u64(arena, careful->change));
	code = client_call(options, arena, cmd, !waits ? args :
	    value_object_with(arena, args, value_string_c("careful"),
	    value_bool(true)), body, &result);
	if (code != EXIT_OK)
		return code;
	answered_read(result, &answered);
	if (value_defined(answered.trial)) {
		tell(answered.trial);
		if (careful->strict || (asks && !is_meant()))
			return client_complain(EXIT_REFUSED,
			    "nothing was changed");
		if (asks)
			code = client_call(options, arena, cmd, args, body,
			    &result);
	}
	if (code == EXIT_OK)
		show_value(options, options->json ? result :
		    without_trial(arena, result));
	return code;
}
