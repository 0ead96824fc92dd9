/* Runs OPA's test cases for `opa fmt` against Regent's formatter.
 *
 *     format_conformance DIR...
 *
 * DIR contains directories named after a Rego version (v0, v1, v2) or a pair of
 * versions (v0_to_v1: parsed as the first and formatted for both). Each
 * NAME.rego has its expected output in NAME.rego.formatted,
 * NAME.rego.formatted_no_keywords_in_refs (with that feature off) or
 * NAME.rego.error (the exact message). Formatting must be idempotent. An .error
 * file next to a .formatted file is a separate source that must be rejected.
 *
 * The last line of output ends in "N passed, M failed". The exit status is 1 if
 * a case failed, and 2 if the cases cannot be read. */
#include <dirent.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

#include "rego/format/format.h"

enum { CASE_FILE_MAX = 16 << 20 };

static const struct folder {
	const char *name;
	enum rego_version oldest, newest;
} folders[] = {
	{ "v0", REGO_V0, REGO_V0 },
	{ "v1", REGO_V1, REGO_V1 },
	{ "v2", REGO_V2, REGO_V2 },
	{ "v0_to_v1", REGO_V0, REGO_V1 },
	{ "v0_to_v2", REGO_V0, REGO_V2 },
	{ "v1_to_v2", REGO_V1, REGO_V2 },
};

struct run {
	unsigned passed, failed, seen;
	bool broken;
};

static void
record_result(struct run *run, bool ok, const char *path, const char *want, const struct buf *got)
{
	if (ok) {
		run->passed++;
		return;
	}
	run->failed++;
	printf("FAILED %s: want %s, got:\n" STR_FMT "\n", path, want, STR_ARG(buf_str(got)));
}

/* Formats the text into `out`, or writes the errors there. */
static enum err
format_text(const char *file, struct str text, enum rego_version version,
    const struct format_options *options, struct buf *out)
{
	struct arena *arena = arena_new();
	struct rego_errors errors = { .arena = arena, .limit = SIZE_MAX };
	enum err e = format_source(arena, file, text, version, options, out, &errors);

	if (e != OK)
		rego_errors_format(&errors, out);
	arena_free(arena);
	return e;
}

static bool
is_stable(struct str text, const struct format_options *options)
{
	enum rego_version version = options->oldest;
	struct buf again = { 0 };
	bool ok = true;

	for (; ok && version <= options->newest; version++) {
		buf_clear(&again);
		ok = format_text("again.rego", text, version, options, &again) == OK &&
		    str_eq(buf_str(&again), text);
	}
	buf_fini(&again);
	return ok;
}

/* Reads the file `path` + `suffix`. Returns false if it cannot be read. */
static bool
read_sibling(struct run *run, const char *path, const char *suffix, struct buf *ret)
{
	struct diag diag = { 0 };
	char name[PATH_MAX];
	enum err e;

	snprintf(name, sizeof(name), "%s%s", path, suffix);
	e = file_read(name, CASE_FILE_MAX, ret, &diag);
	if (e != OK && e != ERR_NOTFOUND) {
		fprintf(stderr, "format_conformance: %s: %s\n", name, diag.text);
		run->broken = true;
	}
	return e == OK;
}

/* Checks that a truncated source is rejected. */
static void
run_invalid(struct run *run, const char *path, struct str text)
{
	struct format_options options = { REGO_V1, REGO_V1, false, false };
	struct buf got = { 0 };
	enum err e = format_text(path, text, REGO_V1, &options, &got);

	record_result(run,
	    e == ERR_SYNTAX &&
		str_find(buf_str(&got), STR("rego_parse_error: unexpected eof token"), 0) >= 0,
	    path, "an unexpected eof error", &got);
	buf_fini(&got);
}

static void
run_formatted(struct run *run, const struct folder *folder, const char *path, struct str source,
    const char *suffix)
{
	struct format_options options = { folder->oldest, folder->newest, false,
		strcmp(suffix, ".formatted") != 0 };
	struct buf want = { 0 }, got = { 0 };

	if (read_sibling(run, path, suffix, &want)) {
		bool ok = format_text(path, source, folder->oldest, &options, &got) == OK &&
		    str_eq(buf_str(&want), buf_str(&got));

		record_result(run, ok, path, suffix, &got);
		record_result(run, is_stable(buf_str(&want), &options), path,
		    "idempotent formatting", &got);
	}
	buf_fini(&want);
	buf_fini(&got);
}

static void
run_error(struct run *run, const struct folder *folder, const char *path, const char *name,
    struct str source)
{
	struct format_options options = { folder->oldest, folder->newest, false, false };
	struct buf want = { 0 }, got = { 0 }, other = { 0 };
	char file[PATH_MAX];

	snprintf(file, sizeof(file), "testfiles/%s/%s", folder->name, name);
	if (!read_sibling(run, path, ".error", &want)) {
		buf_fini(&want);
		return;
	}
	if (read_sibling(run, path, ".formatted", &other)) {
		run_invalid(run, path, buf_str(&want));
	} else {
		bool refused = format_text(file, source, folder->oldest, &options, &got) != OK;

		record_result(run, refused && str_eq(buf_str(&want), buf_str(&got)), path,
		    "the error", &got);
	}
	buf_fini(&want);
	buf_fini(&got);
	buf_fini(&other);
}

static void
run_file(struct run *run, const struct folder *folder, const char *dir, const char *name)
{
	struct buf source = { 0 }, joined = { 0 };
	const char *path;

	buf_printf(&joined, "%s/%s", dir, name);
	path = buf_cstr(&joined);
	if (str_ends_with(buf_str(&joined), STR(".rego")) && read_sibling(run, path, "", &source)) {
		run->seen++;
		run_formatted(run, folder, path, buf_str(&source), ".formatted");
		run_formatted(run, folder, path, buf_str(&source),
		    ".formatted_no_keywords_in_refs");
		run_error(run, folder, path, name, buf_str(&source));
	}
	buf_fini(&source);
	buf_fini(&joined);
}

static void
run_folder(struct run *run, const struct folder *folder, const char *parent)
{
	char dir[PATH_MAX];
	struct dirent *entry;
	DIR *d;

	snprintf(dir, sizeof(dir), "%s/%s", parent, folder->name);
	d = opendir(dir);
	if (d == NULL) {
		perror(dir);
		run->broken = true;
		return;
	}
	while ((entry = readdir(d)) != NULL)
		run_file(run, folder, dir, entry->d_name);
	closedir(d);
}

int
main(int argc, char **argv)
{
	struct run run = { 0 };

	if (argc < 2) {
		fputs("usage: format_conformance DIR...\n", stderr);
		return 2;
	}
	for (int i = 1; i < argc; i++)
		for (size_t k = 0; k < ARRAY_LEN(folders); k++)
			run_folder(&run, &folders[k], argv[i]);
	printf("%u sources: %u passed, %u failed\n", run.seen, run.passed, run.failed);
	if (run.broken || run.seen == 0)
		return 2;
	return run.failed > 0;
}
