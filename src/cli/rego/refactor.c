/* regent refactor move: renames packages and rewrites references to them, like
 * `opa refactor move`. */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>

#include "cli/rego/loader.h"

struct move_options {
	struct policy_options policy;
	struct option_list mappings;
	bool write;
};

#define AT(field) offsetof(struct move_options, field)
static const struct option move_table[] = {
	{ "path", 'p', OPTION_LIST, AT(mappings), "FROM:TO",
	    "Replace the reference prefix FROM with TO (repeatable)", NULL },
	{ "write", 'w', OPTION_FLAG, AT(write), NULL,
	    "Overwrite the files instead of printing the result", NULL },
	POLICY_OPTIONS(struct move_options, policy),
	{ 0 },
};
#undef AT

static void
print_errors(const struct rego_errors *errors, bool loading)
{
	const struct rego_error *first = errors->list.n > 0 ?
	    &errors->list.items[0] : NULL;
	struct buf out = { 0 };

	buf_add_c(&out, "error: ");
	if (!loading && first != NULL && first->code == REGO_OK) {
		if (first->loc.row > 0)
			buf_printf(&out, "%s:%u: ", first->loc.file,
			    first->loc.row);
		buf_printf(&out, "%s\n", first->text);
	} else {
		report_errors(errors, loading, &out);
	}
	command_print_error(&out);
	buf_fini(&out);
}

static enum exit_code
print_error(const char *text)
{
	fprintf(stderr, "error: %s\n", text);
	return EXIT_FAILED;
}

static int
source_cmp(const void *a, const void *b)
{
	return strcmp(((const struct rego_source *)a)->file,
	    ((const struct rego_source *)b)->file);
}

/* Prints the rewritten sources, or writes them back to their files. */
static enum exit_code
emit_sources(const struct rego_source *sources, const struct str *texts, size_t n,
    bool write)
{
	for (size_t i = 0; i < n; i++) {
		struct diag diag = { 0 };
		struct buf out = { 0 };
		enum err e = OK;

		if (write) {
			int fd = open(sources[i].file, O_WRONLY | O_CLOEXEC);

			e = fd < 0 ? err_errno(&diag, sources[i].file) :
			    policy_overwrite_file(fd, texts[i], &diag);
		} else {
			buf_add_str(&out, texts[i]);
			command_print_data(&out);
			buf_fini(&out);
		}
		if (e != OK)
			return print_error(diag.text);
	}
	return EXIT_OK;
}

static enum exit_code
move_run(const struct call *call)
{
	const struct move_options *options = call->options;
	const struct policy_paths paths = { .options = &options->policy,
		.data = call->args, .n_data = call->n_args,
		.only_rego = true };
	struct rego_errors errors = { .arena = call->arena };
	size_t n = options->mappings.n;
	struct tool_mapping *mappings = arena_array(call->arena, n,
	    sizeof(*mappings));
	bool loading = true;
	struct load load;
	struct str *texts;
	const char *error;
	enum err e;

	if (n == 0)
		return print_error("specify at least one mapping of the form "
				 "<from>:<to>");
	for (size_t i = 0; i < n; i++)
		if (tool_mapping_read(call->arena, options->mappings.items[i],
		    &mappings[i], &error) != OK)
			return print_error(error);
	e = policy_read(call->arena, &paths, &load, &errors);
	if (e == OK) {
		if (load.sources.n > 1)
			qsort(load.sources.items, load.sources.n,
			    sizeof(*load.sources.items), source_cmp);
		texts = arena_array(call->arena, load.sources.n,
		    sizeof(*texts));
		e = tool_move(load.sources.items, load.sources.n, mappings, n,
		    texts, &loading, &errors);
	}
	if (e != OK) {
		print_errors(&errors, loading);
		return EXIT_FAILED;
	}
	return emit_sources(load.sources.items, texts, load.sources.n,
	    options->write);
}

const struct command command_refactor_move = {
	.name = "refactor move",
	.arguments = "PATH...",
	.args_min = 1,
	.args_max = SIZE_MAX,
	.summary = "Rename packages and update references to them",
	.options = move_table,
	.options_size = sizeof(struct move_options),
	.run = move_run,
};
