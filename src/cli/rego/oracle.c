/* regent oracle find-definition: one-shot go-to-definition for editors, like
 * `opa oracle`. */
#include <stdio.h>
#include <stdlib.h>

#include "cli/rego/loader.h"

struct oracle_options {
	struct policy_options policy;
	struct option_list bundles;
	bool buffer;
};

#define AT(field) offsetof(struct oracle_options, field)
static const struct option oracle_table[] = {
	{ "bundle", 'b', OPTION_LIST, AT(bundles), "PATH",
	    "Also search this bundle or directory (repeatable)", NULL },
	{ "stdin-buffer", 0, OPTION_FLAG, AT(buffer), NULL,
	    "Read the file's contents from standard input", NULL },
	POLICY_OPTIONS(struct oracle_options, policy),
	POLICY_CAPABILITIES(struct oracle_options, policy),
	{ 0 },
};
#undef AT

/* Parses FILE:OFFSET, with a decimal or hexadecimal offset. The path is
 * allocated in `arena`. */
static bool
parse_location(struct arena *arena, const char *text, const char **ret_path,
    size_t *ret_offset)
{
	const char *colon = strrchr(text, ':');
	char *end;

	if (colon == NULL || colon == text || colon[1] < '0' || colon[1] > '9')
		return false;
	*ret_offset = strtoull(colon + 1, &end, 0);
	*ret_path = arena_strndup(arena, text, (size_t)(colon - text));
	return *end == '\0';
}

/* Loads the bundles and the queried file, which replaces any source with the
 * same name. */
static MUST_CHECK enum err
read_sources(const struct call *call, const char *path, struct load *ret,
    struct rego_errors *errors)
{
	const struct oracle_options *options = call->options;
	const struct policy_paths paths = { .data = options->bundles.items,
		.n_data = options->bundles.n,
		.only_rego = true,
		.options = &options->policy };
	struct rego_source file = { .file = load_clean_path(call->arena, path),
		.version = compatible_version(options->policy.compatible) };
	struct diag diag = { 0 };
	enum err e = policy_read(call->arena, &paths, ret, errors);
	size_t n = 0;

	if (e == OK &&
	    input_file_read(call->arena, options->buffer ? "-" : path, &file.text,
		&diag) != OK) {
		rego_error_add(errors, REGO_OK, NULL, "%s", diag.text);
		e = ERR_IO;
	}
	if (e != OK)
		return e;
	for (size_t i = 0; i < ret->sources.n; i++)
		if (strcmp(ret->sources.items[i].file, file.file) != 0)
			ret->sources.items[n++] = ret->sources.items[i];
	ret->sources.n = n;
	avec_push(call->arena, &ret->sources, file);
	return OK;
}

static void
print_definition(const struct symbol_index *names,
    const struct symbol_occurrence *place)
{
	const struct symbol_occurrence *defined = place == NULL ?
	    NULL :
	    symbol_definition(names, place);
	struct buf out = { 0 }, text = { 0 };

	if (defined == NULL) {
		buf_printf(&text, "{\"error\":{\"code\":\"%s\"}}",
		    place == NULL ? "oracle_no_match_found" :
				    "oracle_no_definition_found");
	} else {
		buf_add_c(&text, "{\"result\":{\"file\":");
		value_to_json(value_string_c(defined->file), 0, &text);
		buf_printf(&text, ",\"row\":%u,\"col\":%u}}", defined->row,
		    defined->col);
	}
	report_indent(buf_str(&text), &out);
	buf_add_byte(&out, '\n');
	command_print_data(&out);
	buf_fini(&text);
	buf_fini(&out);
}

static enum exit_code
oracle_run(const struct call *call)
{
	struct rego_errors errors = { .arena = call->arena };
	struct buf out = { 0 };
	struct symbol_index names;
	struct load load;
	const char *path;
	size_t offset;

	if (!parse_location(call->arena, call->args[0], &path, &offset))
		return command_usage(call->command, "invalid argument %s: "
		    "expected FILE:OFFSET",
		    call->args[0]);
	if (read_sources(call, path, &load, &errors) != OK) {
		policy_format_errors(&errors, false, &out);
		command_print_error(&out);
		buf_fini(&out);
		return EXIT_FAILED;
	}
	symbol_index_build(call->arena, load.sources.items, load.sources.n, &names);
	print_definition(&names,
	    symbol_at(&names, load_clean_path(call->arena, path), offset));
	return EXIT_OK;
}

const struct command command_oracle_find_definition = {
	.name = "oracle find-definition",
	.arguments = "FILE:OFFSET",
	.args_min = 1,
	.args_max = 1,
	.summary = "Find the definition of the symbol at a byte offset",
	.options = oracle_table,
	.options_size = sizeof(struct oracle_options),
	.run = oracle_run,
};
