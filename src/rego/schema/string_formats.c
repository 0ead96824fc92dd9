/* The JSON Schema "format" keyword, for the string formats that OPA validates. */
#include "rego/builtin/ip_address.h"
#include "rego/builtin/regex_cache.h"
#include "rego/schema/internal.h"
#include "rego/builtin/uri.h"

/* The validation method of a format. */
enum check {
	CHECK_PATTERN, /* a regular expression */
	CHECK_TIMES, /* time layouts, separated by '|' */
	CHECK_URI, /* an absolute URI */
	CHECK_URI_REFERENCE,
	CHECK_URI_TEMPLATE, /* a regular expression on the path */
	CHECK_IPV4,
	CHECK_IPV6,
	CHECK_REGEX,
};

#define LABEL "[a-zA-Z0-9](?:[a-zA-Z0-9\\-]{0,61}[a-zA-Z0-9])?"
#define POINTER "(?:/(?:[^~/]|~[01])*)*"
#define ATOM "[^\\s\\x00-\\x1f\\x7f()<>\\[\\]:;@\\\\,.\"]+"
#define QUOTED "\"(?:[^\"\\\\\\x00-\\x08\\n\\r]|\\\\[^\\n\\r])*\""
#define MAILBOX \
	"(?:" ATOM "(?:\\." ATOM ")*|" QUOTED ")@(?:" ATOM "(?:\\." ATOM \
	")*|\\[[^\\[\\]\\\\\\s]*\\])"
#define WORDS "(?:[ \\t]*(?:" ATOM "(?:\\." ATOM ")*\\.?|" QUOTED "))*"

static const struct {
	const char *name;
	enum check check;
	const char *spec;
} formats[] = {
	{ "date", CHECK_TIMES, "2006-01-02" },
	{ "time", CHECK_TIMES, "15:04:05Z07:00|15:04:05" },
	{ "date-time", CHECK_TIMES,
	    "15:04:05|15:04:05Z07:00|2006-01-02|"
	    "2006-01-02T15:04:05Z07:00" },
	{ "hostname", CHECK_PATTERN, "^(?:" LABEL ")(?:\\." LABEL ")*$" },
	{ "email", CHECK_PATTERN, "^[ \\t]*(?:" MAILBOX "|" WORDS "[ \\t]*<" MAILBOX ">)[ \\t]*$" },
	{ "idn-email", CHECK_PATTERN,
	    "^[ \\t]*(?:" MAILBOX "|" WORDS "[ \\t]*<" MAILBOX ">)[ \\t]*$" },
	{ "ipv4", CHECK_IPV4, NULL },
	{ "ipv6", CHECK_IPV6, NULL },
	{ "uri", CHECK_URI, NULL },
	{ "iri", CHECK_URI, NULL },
	{ "uri-reference", CHECK_URI_REFERENCE, NULL },
	{ "iri-reference", CHECK_URI_REFERENCE, NULL },
	{ "uri-template", CHECK_URI_TEMPLATE, "^(?:[^{]|\\{[^}]*\\})*$" },
	{ "uuid", CHECK_PATTERN, "^(?i)[a-f0-9]{8}(?:-[a-f0-9]{4}){3}-[a-f0-9]{12}$" },
	{ "regex", CHECK_REGEX, NULL },
	{ "json-pointer", CHECK_PATTERN, "^" POINTER "$" },
	{ "relative-json-pointer", CHECK_PATTERN, "^(?:0|[1-9][0-9]*)(?:#|" POINTER ")$" },
};

static enum builtin_status
matches(struct builtin_ctx *ctx, const char *pattern, struct str text, bool *ret)
{
	struct regex *regex;
	struct value v;
	enum builtin_status status;

	status = pattern_regex(ctx, str_from_c(pattern), &regex);
	if (status == BUILTIN_OK)
		status = pattern_match(ctx, regex, text, &v);
	if (status == BUILTIN_OK)
		*ret = v.tag == VALUE_TRUE;
	return status;
}

/* Returns true if the text matches a layout, even if the time overflows int64
 * nanoseconds. */
static bool
is_time(struct builtin_ctx *ctx, const char *layouts, struct str text)
{
	struct value args[2] = { VALUE_NIL, value_string(text) }, ret;
	size_t n;

	for (; *layouts != '\0'; layouts += n + (layouts[n] == '|')) {
		n = strcspn(layouts, "|");
		args[0] = value_string(str_from(layouts, n));
		ctx->diag.text[0] = '\0';
		if (builtin_time_parse_ns(ctx, args, &ret) == BUILTIN_OK ||
		    strstr(ctx->diag.text, "outside of valid range") != NULL)
			return true;
	}
	return false;
}

static enum builtin_status
check_uri(struct builtin_ctx *ctx, enum check check, const char *pattern, struct str text,
    bool *ret)
{
	struct buf path = { 0 };
	bool scheme;
	enum builtin_status status = BUILTIN_OK;

	*ret = uri_read(ctx, text, &scheme, &path) &&
	    (text.len == 0 || memchr(text.p, '\\', text.len) == NULL);
	if (check == CHECK_URI)
		*ret = *ret && scheme;
	if (check == CHECK_URI_TEMPLATE && *ret)
		status = matches(ctx, pattern, buf_str(&path), ret);
	buf_fini(&path);
	return status;
}

static enum builtin_status
check_format(struct builtin_ctx *ctx, size_t i, struct str text, bool *ret)
{
	struct regex *regex;
	enum builtin_status status = BUILTIN_OK;
	ip_number ip;
	bool v4;

	switch (formats[i].check) {
	case CHECK_PATTERN:
		return matches(ctx, formats[i].spec, text, ret);
	case CHECK_TIMES:
		*ret = is_time(ctx, formats[i].spec, text);
		break;
	case CHECK_URI:
	case CHECK_URI_REFERENCE:
	case CHECK_URI_TEMPLATE:
		return check_uri(ctx, formats[i].check, formats[i].spec, text, ret);
	case CHECK_IPV4:
		*ret = ip_parse(text, &ip, &v4) && memchr(text.p, '.', text.len) != NULL;
		break;
	case CHECK_IPV6:
		*ret = ip_parse(text, &ip, &v4) && !v4;
		break;
	case CHECK_REGEX:
		status = pattern_regex(ctx, text, &regex);
		*ret = status == BUILTIN_OK;
		if (status == BUILTIN_ERROR)
			status = BUILTIN_OK;
		break;
	}
	return status;
}

enum { HOSTNAME_MAX = 255 };

enum builtin_status
schema_format(struct builtin_ctx *ctx, struct str format, struct str text, bool *ret)
{
	size_t i;

	*ret = true;
	for (i = 0; i < ARRAY_LEN(formats); i++) {
		if (!str_eq_c(format, formats[i].name))
			continue;
		if (str_eq_c(format, "hostname") && text.len > HOSTNAME_MAX) {
			*ret = false;
			return BUILTIN_OK;
		}
		return check_format(ctx, i, text, ret);
	}
	return BUILTIN_OK;
}
