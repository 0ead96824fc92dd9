/* regent parse: prints the abstract syntax tree (AST) of a Rego file, like `opa
 * parse`. */
#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include "cli/rego/loader.h"

struct parse_options {
	const char *include;
	bool compatible[COMPATIBLE_MAX];
	unsigned format;
};

enum { PARSE_PRETTY, PARSE_JSON };
static const char *const parse_formats[] = { "pretty", "json", NULL };

#define AT(field) offsetof(struct parse_options, field)
static const struct option parse_table[] = {
	{ "format", 'f', OPTION_CHOICE, AT(format), "FORMAT", "Set the output format",
	    parse_formats },
	{ "json-include", 0, OPTION_TEXT, AT(include), "LIST",
	    "Include or exclude (with a minus) locations and comments in JSON, such as "
	    "locations,-comments (default comments)",
	    NULL },
	COMPATIBLE_OPTIONS(struct parse_options, compatible),
	{ 0 },
};
#undef AT

static void
read_include(const char *list, struct tool_ast_options *show)
{
	struct str rest = str_from_c(list != NULL ? list : "");

	while (rest.len > 0) {
		ptrdiff_t comma = str_find(rest, STR(","), 0);
		struct str word = rest;
		bool wanted = rest.p[0] != '-';

		word.len = comma < 0 ? rest.len : (size_t)comma;
		if (str_ends_with(word, STR("locations")))
			show->locations = wanted;
		if (str_ends_with(word, STR("comments")))
			show->no_comments = !wanted;
		rest.p += MIN(word.len + 1, rest.len);
		rest.len -= MIN(word.len + 1, rest.len);
	}
}

static enum err
read_source(struct arena *arena, const char *path, struct str *ret, struct rego_errors *errors)
{
	struct diag diag = { 0 };
	char cause[128];

	errno = 0;
	if (access(path, R_OK) != 0) {
		IGNORE_RESULT(snprintf(cause, sizeof(cause), "%s", strerror(errno)));
		cause[0] |= 0x20; /* lowercase, as in Go's error texts */
		rego_error_add(errors, REGO_OK, NULL, "open %s: %s", path, cause);
		return ERR_SYNTAX;
	}
	if (input_file_read(arena, path, ret, &diag) == OK)
		return OK;
	rego_error_add(errors, REGO_OK, NULL, "%s", diag.text);
	return ERR_SYNTAX;
}

static enum exit_code
parse_run(const struct call *call)
{
	const struct parse_options *options = call->options;
	struct rego_source source = { .file = call->args[0],
		.version = compatible_version(options->compatible) };
	struct tool_ast_options show = { .json = options->format == PARSE_JSON };
	struct rego_errors errors = { .arena = call->arena };
	struct buf out = { 0 };
	enum err e;

	read_include(options->include, &show);
	e = read_source(call->arena, source.file, &source.text, &errors);
	if (e == OK)
		e = tool_dump_ast(&source, &show, &out, &errors);
	if (e == OK) {
		command_print_data(&out);
	} else {
		report_errors_json(&errors, &out);
		command_print_error(&out);
	}
	buf_fini(&out);
	return e == OK ? EXIT_OK : EXIT_FAILED;
}

const struct command command_policy_parse = {
	.name = "policy parse",
	.arguments = "FILE",
	.args_min = 1,
	.args_max = SIZE_MAX,
	.summary = "Print the abstract syntax tree of a Rego file",
	.options = parse_table,
	.options_size = sizeof(struct parse_options),
	.run = parse_run,
};
