/* Loads Rego files, data and bundles with OPA's error messages. Also provides
 * the evaluation timeout and in-place file rewriting. */
#include "cli/rego/loader.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <unistd.h>

#include "cli/rego/opa_settings.h"
#include "opa/bundle/roots.h"
#include "rego/host/host.h"

static atomic_bool deadline_expired;

static void
on_alarm(int number)
{
	UNUSED(number);
	atomic_store(&deadline_expired, true);
}

const atomic_bool *
policy_deadline(int64_t ns)
{
	struct sigaction action = { .sa_handler = on_alarm };
	struct itimerval timer = { 0 };

	/* A zero timer cancels the previous one. */
	(void)setitimer(ITIMER_REAL, &timer, NULL);
	atomic_store(&deadline_expired, false);
	if (ns <= 0)
		return NULL;
	(void)sigaction(SIGALRM, &action, NULL);
	timer.it_value.tv_sec = ns / NS_PER_S;
	timer.it_value.tv_usec = MAX(ns % NS_PER_S / NS_PER_US, 1);
	(void)setitimer(ITIMER_REAL, &timer, NULL);
	return &deadline_expired;
}

const char *const compatible_versions[] = { "v0", "v1", "v2", NULL };

enum rego_version
compatible_version(const bool compatible[])
{
	return compatible[REGO_V0] ? REGO_V0 : compatible[REGO_V2] ? REGO_V2 : REGO_V1;
}

enum err
policy_capabilities(struct arena *arena, const struct policy_options *options,
    const struct rego_capabilities **ret, struct diag *diag)
{
	const char *name = options->capabilities;
	struct buf text = { 0 };
	enum err e;

	*ret = NULL;
	if (name == NULL)
		return OK;
	e = file_read(name, LOAD_BYTES_MAX, &text, diag);
	if (e == OK)
		e = capabilities_read(arena, buf_str(&text), ret, diag);
	buf_clear(&text);
	if (e != OK && tool_capabilities_for_release(name, &text))
		e = capabilities_read(arena, buf_str(&text), ret, diag);
	buf_fini(&text);
	return e == OK ?
	    OK :
	    err_set(diag, ERR_INVAL,
		"--capabilities: no such file or capabilities version found: %s", name);
}

static struct value
runtime_document(struct arena *arena, const struct opa_settings *settings)
{
	VEC(struct value_pair) env = { 0 };
	struct value runtime = VALUE_UNDEF;

	for (char **entry = environ; *entry != NULL; entry++) {
		size_t len = strcspn(*entry, "=");
		struct str text = str_from_c(*entry + len + ((*entry)[len] == '='));
		const struct value_pair pair = {
			value_string(utf8_to_valid(arena, str_from(*entry, len))),
			value_string(utf8_to_valid(arena, text))
		};

		avec_push(arena, &env, pair);
	}
	opa_set_member(arena, &runtime, "env", value_object_from(env.items, env.n));
	opa_set_member(arena, &runtime, "version", value_string_c(OPA_VERSION));
	opa_set_member(arena, &runtime, "commit", value_string_c(""));
	if (settings != NULL)
		opa_set_member(arena, &runtime, "config", settings->document);
	return runtime;
}

const struct rego_host *
policy_host(const struct rego_capabilities *capabilities, const struct opa_settings *settings)
{
	static struct fetch *fetch;
	static struct rego_host host;
	static struct arena *arena;

	arena_free(arena);
	arena = arena_new();
	host.runtime = runtime_document(arena, settings);
	fetch_free(fetch);
	fetch = fetch_new(capabilities != NULL ? capabilities->hosts : VALUE_UNDEF);
	if (settings != NULL && settings->cache_bytes != 0)
		fetch_set_cache(fetch, settings->cache_bytes);
	host.net = fetch_net(fetch);
	return &host;
}

enum err
policy_schemas(struct arena *arena, const char *path, struct rego_options *opts,
    struct rego_errors *errors)
{
	struct schemas schemas = { 0 };
	enum err e;

	if (path == NULL || path[0] == '\0')
		return OK;
	e = schemas_read(arena, path, &schemas, errors);
	opts->schemas = schemas.list.items;
	opts->n_schemas = schemas.list.n;
	return e;
}

static enum err
replace_text(int fd, struct str text, struct diag *diag)
{
	struct stat info;
	enum err e;
	int error;

	if (fstat(fd, &info) != 0)
		return err_errno(diag, "stat");
	if (!S_ISREG(info.st_mode))
		return file_write_all(fd, text.p, text.len, diag);
	error = text.len == 0 ? 0 : posix_fallocate(fd, 0, (off_t)text.len);
	if (error != 0) {
		/* A partial allocation may have extended the file. */
		IGNORE_RESULT(ftruncate(fd, info.st_size));
		errno = error;
		return err_errno(diag, "write");
	}
	e = file_write_all(fd, text.p, text.len, diag);
	if (e == OK && ftruncate(fd, (off_t)text.len) != 0)
		e = err_errno(diag, "write");
	return e;
}

enum err
policy_overwrite_file(int fd, struct str text, struct diag *diag)
{
	enum err e = replace_text(fd, text, diag);

	if (close(fd) != 0 && e == OK)
		e = err_errno(diag, "close");
	return e;
}

static enum err
add_diag(const char *prefix, const char *path, const struct diag *diag, struct rego_errors *errors)
{
	char text[DIAG_TEXT_MAX + DIAG_FILE_MAX + 32];

	diag_format(diag, text, sizeof(text));
	rego_error_add(errors, REGO_OK, NULL, "%sbundle %s: %s", prefix, path, text);
	return ERR_SYNTAX;
}

/* Applies a delta bundle to the data of the preceding bundles. */
static enum err
apply_patch(struct arena *arena, const char *path, struct value patch, struct load *load,
    struct rego_errors *errors)
{
	struct diag diag = { 0 };
	struct value data = value_defined(load->data) ? load->data : value_object_from(NULL, 0);

	if (bundle_patch(arena, patch, &data, &diag) != OK)
		return add_diag("", path, &diag, errors);
	load->data = data;
	return OK;
}

/* Returns a module's name for errors: its path for a directory bundle, or its
 * path within an archive. */
static const char *
name_in_bundle(struct arena *arena, const char *path, const char *file)
{
	const char *clean = load_clean_path(arena, path);
	size_t len = strlen(clean);
	struct stat info;

	if (stat(path, &info) != 0 || S_ISDIR(info.st_mode))
		return file;
	if (strncmp(file, clean, len) == 0 && file[len] == '/')
		file += len;
	return file + (file[0] == '/');
}

static enum err
reject_package(struct arena *arena, const char *prefix, const char *path,
    const struct bundle *bundle, const char *file, const char *package, struct rego_errors *errors)
{
	struct buf roots = { 0 };

	for (size_t i = 0; i < bundle->n_roots; i++)
		buf_printf(&roots, "%s%s", i > 0 ? " " : "", bundle->roots[i]);
	rego_error_add(errors, REGO_OK, NULL,
	    "%sbundle %s: manifest roots [%s] do not permit 'package %s' in module '%s'", prefix,
	    path, buf_cstr(&roots), package + strlen("data."), name_in_bundle(arena, path, file));
	buf_fini(&roots);
	return ERR_SYNTAX;
}

enum err
policy_check_bundle(struct arena *arena, const char *prefix, const char *path,
    const struct bundle *bundle, const struct rego_source *sources, size_t n,
    const struct rego_capabilities *capabilities, struct rego_errors *errors)
{
	const char **packages = arena_array(arena, n, sizeof(*packages));

	for (size_t i = 0; i < n; i++) {
		struct rego_errors module_errors = { .arena = arena, .limit = errors->limit };
		struct buf text = { 0 };

		if (rego_read_package(&sources[i], capabilities, &packages[i], &module_errors) ==
		    OK)
			continue;
		report_errors(&module_errors, false, &text);
		rego_error_add(errors, REGO_OK, NULL, "%sbundle %s: %.*s", prefix, path,
		    (int)(text.len - 1), text.data);
		buf_fini(&text);
		return ERR_SYNTAX;
	}
	for (size_t i = 0; i < n; i++)
		if (!bundle_covers_package(bundle, packages[i]))
			return reject_package(arena, prefix, path, bundle, sources[i].file,
			    packages[i], errors);
	return OK;
}

/* Loads one bundle. Modules without a Rego version in the manifest use the
 * version from the flags. */
static enum err
read_bundle(struct arena *arena, const char *path, struct str archive,
    const struct policy_paths *paths, struct load *load, struct root_claims *claims,
    struct rego_errors *errors)
{
	const char *prefix = paths->bundle_named ?
	    arena_printf(arena, "%s%s: ", paths->bundle_error, path) :
	    paths->bundle_error != NULL ? paths->bundle_error :
					  "";
	size_t first = load->sources.n;
	struct stat info;
	const struct policy_options *options = paths->options;
	struct bundle_options opts = { .delta = true,
		.empty = true,
		.ignore = options->ignore.items,
		.n_ignore = options->ignore.n };
	struct bundle bundle;
	struct diag diag = { 0 };

	if (signing_verifier(arena, &options->signing, &opts.verifier, &diag) != OK)
		return add_diag(prefix, path, &diag, errors);
	opts.unverified = opts.verifier == NULL;
	if ((archive.p != NULL ? bundle_read_archive_with(arena, archive, &opts, &bundle, &diag) :
				 bundle_read_with(arena, path, &opts, &bundle, &diag)) != OK) {
		if (archive.p != NULL || stat(path, &info) == 0)
			return add_diag(prefix, path, &diag, errors);
		rego_error_add(errors, REGO_OK, NULL, "%serror reading \"%s\": stat %s: %s", prefix,
		    path, path, load_errno_text(arena, errno));
		return ERR_SYNTAX;
	}
	for (size_t i = 0; i < bundle.n_sources; i++) {
		struct rego_source source = bundle.sources[i];

		source.file = load_clean_path(arena,
		    arena_printf(arena, "%s/%s/%s", path, bundle.folder, source.file));
		if (!bundle.version_stated[i])
			source.version = compatible_version(options->compatible);
		avec_push(arena, &load->sources, source);
	}
	if (policy_check_bundle(arena, prefix, path, &bundle, load->sources.items + first,
		load->sources.n - first, paths->capabilities, errors) != OK)
		return ERR_SYNTAX;
	if (value_defined(bundle.patch))
		return apply_patch(arena, path, bundle.patch, load, errors);
	if (paths->loaded_bundles != NULL)
		avec_push(arena, &paths->loaded_bundles->list, bundle);
	roots_add(arena, claims, path, &bundle);
	load->data = roots_put(arena, load->data, &bundle);
	load->data_ns += bundle.data_ns;
	return OK;
}

/* Loads the bundles, after all other paths, and checks their roots. */
static enum err
read_bundles(struct arena *arena, const struct policy_paths *paths, struct load *load,
    struct rego_errors *errors)
{
	struct root_claims claims = { 0 };
	const char *conflict = NULL;
	enum err e = OK;

	for (size_t i = 0; i < paths->n_bundles && e == OK; i++) {
		size_t k = 0;

		while (strcmp(paths->bundles[k], paths->bundles[i]) != 0)
			k++;
		if (k == i)
			e = read_bundle(arena, paths->bundles[i],
			    paths->archives != NULL ? paths->archives[i] : (struct str){ 0 }, paths,
			    load, &claims, errors);
	}
	if (e != OK)
		return e;
	if (paths->roots == POLICY_ROOTS_DISJOINT)
		conflict = roots_conflict(arena, &claims);
	else if (paths->roots == POLICY_ROOTS_MERGED)
		conflict = roots_overlap(arena, &claims);
	if (conflict == NULL)
		return OK;
	rego_error_add(errors, REGO_OK, NULL, "%s%s",
	    paths->activation_error != NULL ? paths->activation_error : "", conflict);
	return ERR_REFUSED;
}

/* Merges the syntax errors of the readable files with the load errors, in file
 * order. */
static void
add_syntax_errors(struct arena *arena, const struct load *load,
    const struct rego_capabilities *capabilities, struct rego_errors *errors)
{
	struct rego_errors all = { .arena = arena, .limit = errors->limit };
	size_t next = 0;

	for (size_t i = 0; i <= load->sources.n; i++) {
		while (next < errors->list.n &&
		    (i == load->sources.n ||
			(next < load->error_positions.n && load->error_positions.items[next] <= i)))
			avec_push(arena, &all.list, errors->list.items[next++]);
		if (i < load->sources.n)
			(void)rego_check_syntax(&load->sources.items[i], 1, capabilities, &all);
	}
	*errors = all;
}

void
policy_format_errors(const struct rego_errors *errors, bool bundle, struct buf *out)
{
	/* A bundle error is printed on its own, without the list header. */
	if (bundle && errors->list.n == 1 && errors->list.items[0].code == REGO_OK)
		buf_printf(out, "%s\n", errors->list.items[0].text);
	else
		report_errors(errors, report_is_loading(errors), out);
}

enum err
policy_read(struct arena *arena, const struct policy_paths *paths, struct load *ret,
    struct rego_errors *errors)
{
	enum rego_version version = compatible_version(paths->options->compatible);
	struct load load = { .ignore = paths->options->ignore.items,
		.n_ignore = paths->options->ignore.n,
		.only_rego = paths->only_rego };
	enum err result = OK;

	for (size_t i = 0; i < paths->n_data; i++)
		if (load_path(arena, paths->data[i], version, &load, errors) != OK)
			result = ERR_SYNTAX;
	if (result == OK && paths->n_bundles > 0)
		result = rego_check_syntax(load.sources.items, load.sources.n, paths->capabilities,
		    errors);
	else if (result != OK)
		add_syntax_errors(arena, &load, paths->capabilities, errors);
	load.has_bundle_data = paths->n_bundles > 0;
	if (result == OK)
		result = read_bundles(arena, paths, &load, errors);
	if (result == OK)
		*ret = load;
	return result;
}
