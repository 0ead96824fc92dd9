/* Parses the decision_logs and services sections of an OPA configuration. */
#include "cli/rego/decision_log_config.h"

#include <unistd.h>

enum {
	DELAY_MIN_S = 300, /* OPA's default */
	DELAY_MAX_S = 600,
	UPLOAD_MAX = 32768, /* compressed bytes */
	SPOOL_MAX = 256 << 20, /* bytes */
};

/* The parsed values. */
struct settings {
	struct str directory, name, service, url, token_file, resource, mask, drop;
	uint64_t console, delay_min_s, delay_max_s, upload, buffer;
	const char *supported; /* list of supported keys, for error messages */
};

static const struct setting {
	const char *path;
	bool text;
	size_t offset;
} settings[] = {
#define TEXT(path, field) { path, true, offsetof(struct settings, field) }
#define NUMBER(path, field) { path, false, offsetof(struct settings, field) }
	TEXT("persistence_directory", directory),
	NUMBER("decision_logs/console", console),
	TEXT("decision_logs/service", service),
	TEXT("decision_logs/resource", resource),
	TEXT("decision_logs/mask_decision", mask),
	TEXT("decision_logs/drop_decision", drop),
	NUMBER("decision_logs/reporting/min_delay_seconds", delay_min_s),
	NUMBER("decision_logs/reporting/max_delay_seconds", delay_max_s),
	NUMBER("decision_logs/reporting/upload_size_limit_bytes", upload),
	NUMBER("decision_logs/reporting/buffer_size_limit_bytes", buffer),
	TEXT("services/*/name", name),
	TEXT("services/*/url", url),
	TEXT("services/*/credentials/bearer/token_path", token_file),
};

/* -- Reading -------------------------------------------------------------- */

/* Returns true if `path` matches `pattern`, in which '*' stands for the service
 * name. */
static bool
is_setting(const char *path, const char *pattern, struct str service)
{
	const char *star = strchr(pattern, '*');
	size_t len = star == NULL ? strlen(pattern) : (size_t)(star - pattern);

	if (strncmp(path, pattern, len) != 0 || star == NULL)
		return strcmp(path, pattern) == 0;
	return strncmp(path + len, service.p, service.len) == 0 &&
	    strcmp(path + len + service.len, star + 1) == 0;
}

static enum err
read_key(struct value v, const char *path, struct settings *ret, struct diag *diag)
{
	for (size_t i = 0; i < ARRAY_LEN(settings); i++) {
		void *field = (char *)ret + settings[i].offset;

		if (!is_setting(path, settings[i].path, ret->service))
			continue;
		if (settings[i].text && v.tag == VALUE_STRING)
			*(struct str *)field = value_str(v);
		else if (!settings[i].text && v.tag == VALUE_INT && v.i >= 0)
			*(uint64_t *)field = (uint64_t)v.i;
		else if (!settings[i].text &&
		    (v.tag == VALUE_TRUE || v.tag == VALUE_FALSE))
			*(uint64_t *)field = v.tag == VALUE_TRUE;
		else
			return err_set(diag, ERR_INVAL, "%s: expected %s, got "
			    "%s", path, settings[i].text ? "a string" :
			    "a number", value_type_name(v));
		return OK;
	}
	if (str_starts_with(str_from_c(path), STR("labels/")))
		return v.tag == VALUE_STRING ? OK : err_set(diag, ERR_INVAL,
		    "%s: expected a string, got %s", path, value_type_name(v));
	return err_set(diag, ERR_INVAL, "%s: unsupported key; supported are %s",
	    path, ret->supported);
}

static enum err
read_keys(struct arena *arena, struct value v, const char *path,
    struct settings *ret, struct diag *diag)
{
	enum err e = OK;

	if (v.tag != VALUE_OBJECT)
		return read_key(v, path, ret, diag);
	for (uint32_t i = 0; i < v.len && e == OK; i++) {
		struct value key = value_to_json_value(arena, v.pairs[i].key);

		e = read_keys(arena, v.pairs[i].val, arena_printf(arena,
		    "%s%s" STR_FMT, path, path[0] == '\0' ? "" : "/",
		    STR_ARG(value_str(key))), ret, diag);
	}
	return e;
}

/* Converts a path such as "/system/log/mask" to the query
 * data["system"]["log"]["mask"]. */
static const char *
path_to_query(struct arena *arena, struct str path)
{
	struct buf query = { 0 };
	const char *ret;

	if (path.len == 0)
		return NULL;
	buf_add_c(&query, "data");
	while (path.len > 0) {
		ptrdiff_t slash = str_find(path, STR("/"), 0);
		size_t len = slash < 0 ? path.len : (size_t)slash;

		if (len > 0) {
			buf_add_byte(&query, '[');
			value_to_rego(value_string(str_from(path.p, len)),
			    &query);
			buf_add_byte(&query, ']');
		}
		len += slash >= 0;
		path = str_from(path.p + len, path.len - len);
	}
	ret = arena_strdup(arena, buf_cstr(&query));
	buf_fini(&query);
	return ret;
}

static const char *
copy_or_null(struct arena *arena, struct str text)
{
	return text.len == 0 ? NULL : arena_strndup(arena, text.p, text.len);
}

static enum err
configure(struct arena *arena, const struct settings *s,
    struct decision_log_config *ret_logger, struct opa_log *ret_log,
    struct diag *diag)
{
	const char *url = copy_or_null(arena, s->url);

	if (s->service.len > 0 && url == NULL)
		return err_set(diag, ERR_INVAL, "services/" STR_FMT "/url: "
		    "missing", STR_ARG(s->service));
	if (url != NULL && s->console)
		return err_set(diag, ERR_INVAL, "decision_logs: console and "
		    "service are mutually exclusive");
	if (url != NULL && s->directory.len == 0)
		return err_set(diag, ERR_INVAL, "persistence_directory: "
		    "required to buffer decisions until they are uploaded");
	if (s->delay_max_s < s->delay_min_s)
		return err_set(diag, ERR_INVAL, "decision_logs/reporting: "
		    "max_delay_seconds is less than min_delay_seconds");
	*ret_log = (struct opa_log){ .console = s->console,
		.mask = path_to_query(arena, s->mask),
		.drop = path_to_query(arena, s->drop) };
	*ret_logger = (struct decision_log_config){
		.to = url != NULL ? url : s->console ? "-" : "",
		.stream = STDERR_FILENO,
		.resource = copy_or_null(arena, s->resource),
		.directory = copy_or_null(arena, s->directory),
		.spool_mib = s->buffer >> 20, .upload_max = s->upload,
		.delay_min_ms = s->delay_min_s * 1000,
		.delay_max_ms = s->delay_max_s * 1000,
		.token = copy_or_null(arena, s->token_file) };
	return OK;
}

enum err
decision_log_config_read(struct arena *arena, struct value config,
    const char *supported, struct decision_log_config *ret_logger,
    struct opa_log *ret_log, struct diag *diag)
{
	struct settings s = { .delay_min_s = DELAY_MIN_S,
		.delay_max_s = DELAY_MAX_S, .upload = UPLOAD_MAX,
		.buffer = SPOOL_MAX, .supported = supported };
	const char *const service[] = { "decision_logs", "service", NULL };
	struct value name = value_path_c(config, service);
	enum err e;

	if (name.tag == VALUE_STRING)
		s.service = value_str(name);
	e = read_keys(arena, config, "", &s, diag);
	if (e == OK)
		e = configure(arena, &s, ret_logger, ret_log, diag);
	if (e == OK)
		ret_log->labels = opa_config_member(config, "labels");
	return e;
}
