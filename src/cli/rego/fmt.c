/* regent fmt: formats Rego files in the canonical style, like `opa fmt`. */
#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/text_diff.h"
#include "cli/rego/loader.h"

enum {
	FMT_DEPTH_MAX = 200, /* directory nesting */
	CAPABILITIES_MAX = 16 << 20, /* bytes */
};

struct fmt_options {
	bool write, list, diff, fail, check_result, drop_imports;
	bool compatible[COMPATIBLE_MAX], v0_v1, rego_v1;
	const char *capabilities;
};

static const struct fmt_options fmt_defaults = { .check_result = true };

#define AT(field) offsetof(struct fmt_options, field)
static const struct option fmt_table[] = {
	{ "write", 'w', OPTION_FLAG, AT(write), NULL,
	    "Overwrite the files instead of printing the result", NULL },
	{ "list", 'l', OPTION_FLAG, AT(list), NULL, "List the files that would change", NULL },
	{ "diff", 'd', OPTION_FLAG, AT(diff), NULL, "Print a colored diff of the changes", NULL },
	{ "fail", 0, OPTION_FLAG, AT(fail), NULL, "Exit with status 2 if a file would change",
	    NULL },
	{ "check-result", 0, OPTION_FLAG, AT(check_result), NULL,
	    "Verify that the formatted output parses (default true)", NULL },
	{ "v0-v1", 0, OPTION_FLAG, AT(v0_v1), NULL,
	    "Read Rego v0 and write code that is valid in both v0 and v1", NULL },
	{ "rego-v1", 0, OPTION_FLAG, AT(rego_v1), NULL, NULL, NULL },
	{ "drop-v0-imports", 0, OPTION_FLAG, AT(drop_imports), NULL,
	    "Remove imports of rego.v1 and future.keywords", NULL },
	COMPATIBLE_OPTIONS(struct fmt_options, compatible),
	{ "capabilities", 0, OPTION_TEXT, AT(capabilities), "FILE",
	    "Format for this capabilities file or OPA version", NULL },
	{ 0 },
};
#undef AT

struct fmt {
	const struct fmt_options *options;
	struct format_options format;
	struct features features; /* from --capabilities */
	enum rego_version read_as;
	struct buf out, errors;
};

/* -- Capabilities --------------------------------------------------------- */

/* The first OPA version that allows keywords in references. */
enum { KEYWORDS_IN_REFS_MAJOR = 1, KEYWORDS_IN_REFS_MINOR = 6 };
enum { OPA_MAJOR = 1, OPA_MINOR = 23 };

/* Parses a version such as "v1.6.0" and determines whether keywords in
 * references must be quoted. */
static bool
read_version(const char *text, bool *ret_quote)
{
	char *end;
	unsigned long major, minor;

	if (text[0] != 'v' || !isdigit((unsigned char)text[1]))
		return false;
	major = strtoul(text + 1, &end, 10);
	if (end[0] != '.' || !isdigit((unsigned char)end[1]))
		return false;
	minor = strtoul(end + 1, &end, 10);
	if (end[0] != '.' || !isdigit((unsigned char)end[1]) || major > OPA_MAJOR ||
	    (major == OPA_MAJOR && minor > OPA_MINOR))
		return false;
	*ret_quote = major < KEYWORDS_IN_REFS_MAJOR ||
	    (major == KEYWORDS_IN_REFS_MAJOR && minor < KEYWORDS_IN_REFS_MINOR);
	return true;
}

/* Reads from a capabilities file or version whether keywords in references must
 * be quoted. The capabilities do not restrict the input syntax. */
static bool
read_capabilities(struct fmt *fmt, struct arena *arena, const char *path)
{
	const struct rego_capabilities *capabilities;
	struct diag diag = { 0 };
	struct buf text = { 0 };
	bool ok = file_read(path, CAPABILITIES_MAX, &text, &diag) == OK &&
	    capabilities_read(arena, buf_str(&text), &capabilities, &diag) == OK;

	if (ok) {
		fmt->features = capabilities->features;
		fmt->format.features = &fmt->features;
		fmt->format.quote_keywords = !features_have(&fmt->features,
		    FEATURE_KEYWORDS_IN_REFS, false);
		fmt->features.list = fmt->features.keywords = UINT_MAX;
	}
	buf_fini(&text);
	return ok || read_version(path, &fmt->format.quote_keywords);
}

/* -- Paths ---------------------------------------------------------------- */

/* Removes the last path segment. Returns false if there is none or it is "..". */
static bool
drop_name(struct buf *path, size_t root)
{
	size_t len = path->len;

	while (len > root && path->data[len - 1] != '/')
		len--;
	if (path->len == root || (path->len - len == 2 && memcmp(path->data + len, "..", 2) == 0))
		return false;
	path->len = len > root ? len - 1 : root;
	return true;
}

/* Joins and cleans a path, like Go's filepath.Join. */
static const char *
join_path(struct arena *arena, const char *dir, const char *name)
{
	const char *parts[] = { dir, name };
	size_t root = dir[0] == '/';
	struct buf path = { 0 };
	const char *joined;

	if (root > 0)
		buf_add_byte(&path, '/');
	for (size_t i = 0; i < ARRAY_LEN(parts); i++) {
		const char *p = parts[i];

		for (size_t len; *p != '\0'; p += len + (p[len] == '/')) {
			len = strcspn(p, "/");
			if (len == 0 || (len == 1 && p[0] == '.'))
				continue;
			if (len == 2 && p[0] == '.' && p[1] == '.' &&
			    (drop_name(&path, root) || root > 0))
				continue;
			if (path.len > root)
				buf_add_byte(&path, '/');
			buf_add(&path, p, len);
		}
	}
	joined = arena_strdup(arena, path.len > 0 ? buf_cstr(&path) : ".");
	buf_fini(&path);
	return joined;
}

static enum exit_code
path_error(struct fmt *fmt, const char *call, const char *path)
{
	const char *text = strerror(errno);

	buf_printf(&fmt->errors, "%s %s: %c%s\n", call, path, tolower((unsigned char)text[0]),
	    text + 1);
	return EXIT_FAILED;
}

/* -- Formatting ----------------------------------------------------------- */

static void
add_errors(struct rego_errors *errors, struct buf *out)
{
	/* The error for an empty module has no location and is not printed as a
	 * list. */
	if (errors->list.n == 1 && errors->list.items[0].loc.file != NULL &&
	    errors->list.items[0].loc.row == 0)
		rego_errors_format(errors, out);
	else
		report_errors(errors, false, out);
	if (out->len > 0 && out->data[out->len - 1] == '\n')
		out->len--;
}

/* Appends the formatted text to `ret`. On failure, appends the errors and
 * returns false. */
static bool
format(struct fmt *fmt, struct arena *arena, const char *file, struct str text, struct buf *ret)
{
	struct rego_errors errors = { .arena = arena, .limit = SIZE_MAX };
	enum err e = format_source(arena, file, text, fmt->read_as, &fmt->format, ret, &errors);

	if (e == ERR_INVAL)
		buf_printf(ret, "%s: ", file);
	if (e != OK)
		add_errors(&errors, ret);
	return e == OK;
}

static bool
result_is_valid(struct fmt *fmt, struct arena *arena, const char *file, struct str text)
{
	struct rego_errors errors = { .arena = arena, .limit = SIZE_MAX };
	const struct rego_source source = { "formatted", text, fmt->format.oldest };

	if (rego_check_syntax(&source, 1, NULL, &errors) == OK)
		return true;
	buf_printf(&fmt->errors,
	    "%s was successfully formatted, but the result is invalid: ", file);
	add_errors(&errors, &fmt->errors);
	buf_add_c(&fmt->errors,
	    "\n\nTo inspect the formatted Rego, you "
	    "can turn off this check with --check-result=false.\n");
	return false;
}

/* -- Files ---------------------------------------------------------------- */

static enum exit_code
unexpected_diff(struct fmt *fmt)
{
	buf_add_c(&fmt->errors, "unexpected diff\n");
	return EXIT_ERROR;
}

static enum exit_code
write_file(struct fmt *fmt, const char *path, struct str text)
{
	int fd = open(path, O_WRONLY | O_CLOEXEC);
	struct diag diag = { 0 };
	enum err e;

	if (fd < 0) {
		buf_add_c(&fmt->errors, "failed to open file for writing: ");
		(void)path_error(fmt, "open", path);
		return EXIT_ERROR;
	}
	e = policy_overwrite_file(fd, text, &diag);
	if (e == OK)
		return EXIT_OK;
	buf_printf(&fmt->errors, "failed writing formatted contents: %s\n", diag.text);
	return EXIT_ERROR;
}

/* Lists, diffs, writes or prints a formatted file, depending on the flags. */
static enum exit_code
finish_file(struct fmt *fmt, const char *path, struct str text, struct str formatted)
{
	const struct fmt_options *options = fmt->options;
	bool changed = !str_eq(text, formatted);

	if (options->list || options->diff) {
		if (!changed)
			return EXIT_OK;
		if (options->list)
			buf_add_c(&fmt->out, path);
		else
			diff_colored(text, formatted, &fmt->out);
		buf_add_byte(&fmt->out, '\n');
		return options->fail ? unexpected_diff(fmt) : EXIT_OK;
	}
	if (options->fail && changed)
		return unexpected_diff(fmt);
	if (!options->write)
		buf_add_str(&fmt->out, formatted);
	else if (changed)
		return write_file(fmt, path, formatted);
	return EXIT_OK;
}

static enum exit_code
format_file(struct fmt *fmt, const char *path)
{
	struct arena *arena = arena_new();
	struct buf text = { 0 }, formatted = { 0 };
	struct diag diag = { 0 };
	enum exit_code code = EXIT_ERROR;

	if (file_read(path, LOAD_BYTES_MAX, &text, &diag) != OK)
		buf_printf(&fmt->errors, "failed to open file: %s\n", diag.text);
	else if (!format(fmt, arena, path, buf_str(&text), &formatted))
		buf_printf(&fmt->errors, "failed to format Rego source file: " STR_FMT "\n",
		    STR_ARG(buf_str(&formatted)));
	else if (!fmt->options->check_result ||
	    result_is_valid(fmt, arena, path, buf_str(&formatted)))
		code = finish_file(fmt, path, buf_str(&text), buf_str(&formatted));
	buf_fini(&text);
	buf_fini(&formatted);
	arena_free(arena);
	command_print_data(&fmt->out);
	return code;
}

static int
is_not_dot_entry(const struct dirent *entry)
{
	return strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0;
}

static int
name_cmp(const struct dirent **a, const struct dirent **b)
{
	return strcmp((*a)->d_name, (*b)->d_name);
}

/* Formats a file, or the *.rego files below a directory in name order. */
static enum exit_code
format_path(struct fmt *fmt, struct arena *arena, const char *path, unsigned depth)
{
	enum exit_code code = EXIT_OK;
	struct dirent **entries;
	struct stat info;
	int n;

	if (lstat(path, &info) != 0)
		return path_error(fmt, "lstat", path);
	if (!S_ISDIR(info.st_mode))
		return str_ends_with(str_from_c(path), STR(".rego")) ? format_file(fmt, path) :
								       EXIT_OK;
	errno = ELOOP;
	n = depth > FMT_DEPTH_MAX ? -1 : scandir(path, &entries, is_not_dot_entry, name_cmp);
	if (n < 0)
		return path_error(fmt, "open", path);
	for (int i = 0; i < n; i++) {
		if (code == EXIT_OK)
			code = format_path(fmt, arena, join_path(arena, path, entries[i]->d_name),
			    depth + 1);
		free(entries[i]);
	}
	free(entries);
	return code;
}

static enum exit_code
format_stdin(struct fmt *fmt, struct arena *arena)
{
	struct diag diag = { 0 };
	struct str text;

	if (input_file_read(arena, "-", &text, &diag) != OK) {
		buf_printf(&fmt->errors, "%s\n", diag.text);
		return EXIT_FAILED;
	}
	if (format(fmt, arena, "stdin", text, &fmt->out)) {
		command_print_data(&fmt->out);
		return EXIT_OK;
	}
	buf_printf(&fmt->errors, STR_FMT "\n", STR_ARG(buf_str(&fmt->out)));
	return EXIT_FAILED;
}

/* -- Command -------------------------------------------------------------- */

/* Selects the input and output Rego versions. --v0-v1 determines the output,
 * and implies v0 input unless a version is given. */
static void
choose_versions(struct fmt *fmt)
{
	const struct fmt_options *options = fmt->options;
	bool both = options->v0_v1 || options->rego_v1;
	enum rego_version version = compatible_version(options->compatible);
	bool named = version != REGO_V1 || options->compatible[REGO_V1];

	fmt->format.oldest = both ? REGO_V0 : version;
	fmt->format.newest = both ? REGO_V1 : version;
	fmt->read_as = both && !named ? REGO_V0 : version;
	fmt->format.drop_imports = options->drop_imports;
}

static enum exit_code
fmt_run(const struct call *call)
{
	const struct fmt_options *options = call->options;
	struct fmt fmt = { .options = options };
	enum exit_code code = EXIT_OK;

	choose_versions(&fmt);
	if (options->capabilities != NULL &&
	    !read_capabilities(&fmt, call->arena, options->capabilities))
		return command_usage(call->command,
		    "--capabilities: no such file or capabilities version found: %s",
		    options->capabilities);
	if (call->n_args == 0)
		code = format_stdin(&fmt, call->arena);
	for (size_t i = 0; i < call->n_args && code == EXIT_OK; i++)
		code = format_path(&fmt, call->arena, call->args[i], 0);
	command_print_error(&fmt.errors);
	buf_fini(&fmt.out);
	buf_fini(&fmt.errors);
	return code;
}

const struct command command_policy_fmt = {
	.name = "policy fmt",
	.arguments = "[PATH...]",
	.args_max = SIZE_MAX,
	.summary = "Format Rego files",
	.about =
	    "Without a path, formats standard input. Directories are searched recursively for "
	    "*.rego files. The style is not configurable and matches opa fmt.\nWith --v0-v1, the "
	    "result has "
	    "the same meaning in Rego v0 and v1. The exit status is 1 if the input cannot be read, "
	    "and 2 if a file cannot be formatted or --fail is triggered.",
	.options = fmt_table,
	.defaults = &fmt_defaults,
	.options_size = sizeof(struct fmt_options),
	.run = fmt_run,
};
