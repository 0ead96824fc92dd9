/* uri.parse and uri.is_valid: a port of the URL parser in Go's net/url (RFC 3986). */
#include "rego/builtin/uri.h"

#include "base/ascii.h"
#include "rego/builtin/ip_address.h"
#include "rego/builtin/der.h"

enum part { PART_HOST, PART_ZONE, PART_USER, PART_PATH, PART_FRAGMENT };

struct uri {
	struct builtin_ctx *ctx;
	struct str whole; /* the text that errors quote */
	struct buf scheme, host, path, fragment; /* unescaped */
	struct str raw_path, raw_query; /* borrowed from `whole` */
	struct str opaque, raw_fragment; /* also borrowed from `whole` */
	bool has_user, has_authority;
};

static void
uri_fini(struct uri *u)
{
	buf_fini(&u->scheme);
	buf_fini(&u->host);
	buf_fini(&u->path);
	buf_fini(&u->fragment);
}

/* -- errors ---------------------------------------------------------------- */

/* Records `parse "<url>": <message><quoted><rest>` and returns false. */
static bool
fail(struct uri *u, const char *message, const struct str *quoted, const char *rest)
{
	struct sink text;

	sink_init(&text, u->ctx);
	sink_c(&text, "parse ");
	sink_quote(&text, u->whole);
	sink_c(&text, ": ");
	sink_c(&text, message);
	if (quoted != NULL)
		sink_quote(&text, *quoted);
	sink_c(&text, rest);
	(void)builtin_fail(u->ctx, STR_FMT, STR_ARG(buf_str(&text.buf)));
	sink_drop(&text);
	return false;
}

/* -- escapes --------------------------------------------------------------- */

/* Returns true if the byte may appear unescaped in a host. */
static bool
host_byte(unsigned char c)
{
	return c >= 0x80 || (c >= '0' && c <= '9') || (c >= 'A' && c <= 'Z') ||
	    (c >= 'a' && c <= 'z') || (c != '\0' && strchr("!$&'()*+,;=:[]<>\"-_.~", c) != NULL);
}

static bool
escape_is_allowed(enum part part, unsigned char byte)
{
	if (part == PART_HOST)
		return byte >= 0x80 || byte == '%';
	if (part == PART_ZONE)
		return byte == '%' || byte == ' ' || (byte < 0x80 && host_byte(byte));
	return true;
}

/* Decodes percent escapes. */
static bool
unescape(struct uri *u, struct str s, enum part part, struct buf *out)
{
	size_t i;

	for (i = 0; i < s.len; i++) {
		struct str shown = str_from(s.p + i, MIN(s.len - i, (size_t)3));
		int hi, lo;

		if (s.p[i] != '%') {
			shown.len = 1;
			if (part <= PART_ZONE && !host_byte((unsigned char)s.p[i]))
				return fail(u, "invalid character ", &shown, " in host name");
			buf_add_byte(out, s.p[i]);
			continue;
		}
		hi = shown.len < 3 ? -1 : ascii_hex(s.p[i + 1]);
		lo = shown.len < 3 ? -1 : ascii_hex(s.p[i + 2]);
		if (hi < 0 || lo < 0 || !escape_is_allowed(part, (unsigned char)(hi * 16 + lo)))
			return fail(u, "invalid URL escape ", &shown, "");
		buf_add_byte(out, (char)(hi * 16 + lo));
		i += 2;
	}
	return true;
}

#define PATH_PUNCTUATION "-_.~$&+,/:;=@"

/* Returns true if Go leaves the byte unescaped in a path. */
static bool
path_byte(unsigned char c)
{
	return (c >= '0' && c <= '9') || (c >= 'A' && c <= 'Z') || (c >= 'a' && c <= 'z') ||
	    (c != '\0' && strchr(PATH_PUNCTUATION, c) != NULL);
}

/* Returns true if `raw` is Go's default encoding of its decoded path. */
static bool
is_plain_path(struct str raw)
{
	unsigned char byte;
	size_t i;

	for (i = 0; i < raw.len; i++) {
		if (raw.p[i] != '%') {
			if (!path_byte((unsigned char)raw.p[i]))
				return false;
			continue;
		}
		byte = (unsigned char)(ascii_hex(raw.p[i + 1]) * 16 + ascii_hex(raw.p[i + 2]));
		if (raw.p[i + 1] >= 'a' || raw.p[i + 2] >= 'a' || path_byte(byte))
			return false;
		i += 2;
	}
	return true;
}

/* -- components -- */

static ptrdiff_t
last_byte(struct str s, char c)
{
	size_t i = s.len;

	while (i-- > 0)
		if (s.p[i] == c)
			return (ptrdiff_t)i;
	return -1;
}

static ptrdiff_t
first_byte(struct str s, char c)
{
	return str_find(s, str_from(&c, 1), 0);
}

/* Returns true for "" or ":<digits>". */
static bool
is_port(struct str s)
{
	size_t i;

	if (s.len > 0 && s.p[0] != ':')
		return false;
	for (i = 1; i < s.len; i++)
		if (s.p[i] < '0' || s.p[i] > '9')
			return false;
	return true;
}

static bool
is_ipv6(struct str s)
{
	ptrdiff_t zone = s.len == 0 ? -1 : first_byte(s, '%');
	ip_number ip;
	bool v4;

	if (zone >= 0 && (size_t)zone + 1 == s.len)
		return false;
	return ip_parse(zone < 0 ? s : str_from(s.p, (size_t)zone), &ip, &v4) && !v4;
}

/* Parses a bracketed host such as "[::1%25zone]:80". */
static bool
bracket_host(struct uri *u, struct str host)
{
	ptrdiff_t close = last_byte(host, ']'), zone;
	struct str name, port;
	struct buf plain = { 0 };
	ip_number ip;
	bool ok, v4;

	if (close < 0)
		return fail(u, "missing ']' in host", NULL, "");
	port = str_tail(host, (size_t)close + 1);
	if (!is_port(port))
		return fail(u, "invalid port ", &port, " after host");
	name = str_from(host.p + 1, (size_t)close - 1);
	zone = name.len == 0 ? -1 : str_find(name, STR("%25"), 0);
	if (zone < 0)
		zone = (ptrdiff_t)name.len;
	ok = unescape(u, str_from(name.p, (size_t)zone), PART_HOST, &plain) &&
	    unescape(u, str_tail(name, (size_t)zone), PART_ZONE, &plain);
	if (ok && ip_parse(buf_str(&plain), &ip, &v4) && v4)
		ok = fail(u, "invalid IP-literal", NULL, "");
	name = buf_str(&plain);
	if (ok && !is_ipv6(name))
		ok = fail(u, "invalid host: ParseAddr(", &name, "): unable to parse IP");
	if (ok) {
		buf_add_byte(&u->host, '[');
		buf_add_str(&u->host, name);
		buf_add_byte(&u->host, ']');
		buf_add_str(&u->host, port);
	}
	buf_fini(&plain);
	return ok;
}

static bool
read_host(struct uri *u, struct str host)
{
	ptrdiff_t bracket = last_byte(host, '[');
	ptrdiff_t colon = host.len == 0 ? -1 : first_byte(host, ':');
	struct str scheme = buf_str(&u->scheme), port;

	if (bracket > 0)
		return fail(u, "invalid IP-literal", NULL, "");
	if (bracket == 0)
		return bracket_host(u, host);
	if (colon >= 0) {
		/* Other schemes may have several colons in a host. */
		if (!str_eq_c(scheme, "http") && !str_eq_c(scheme, "https"))
			colon = last_byte(host, ':');
		port = str_tail(host, (size_t)colon);
		if (!is_port(port))
			return fail(u, "invalid port ", &port, " after host");
	}
	return unescape(u, host, PART_HOST, &u->host);
}

static bool
read_user(struct uri *u, struct str user)
{
	struct buf ignored = { 0 };
	bool ok;
	size_t i;

	for (i = 0; i < user.len; i++) {
		char c = user.p[i];

		if (!(c >= '0' && c <= '9') && !(c >= 'A' && c <= 'Z') && !(c >= 'a' && c <= 'z') &&
		    (c == '\0' || strchr("-._:~!$&'()*+,;=%@", c) == NULL))
			return fail(u, "net/url: invalid userinfo", NULL, "");
	}
	ok = unescape(u, user, PART_USER, &ignored);
	buf_fini(&ignored);
	return ok;
}

/* Parses an authority such as "user:password@host:80". */
static bool
read_authority(struct uri *u, struct str authority)
{
	ptrdiff_t at = last_byte(authority, '@');

	if (!read_host(u, str_tail(authority, (size_t)(at + 1))))
		return false;
	u->has_user = at >= 0;
	return at < 0 || read_user(u, str_from(authority.p, (size_t)at));
}

/* Consumes the scheme at the start of `*s`, if there is one. */
static bool
read_scheme(struct uri *u, struct str *s)
{
	size_t i;

	for (i = 0; i < s->len; i++) {
		char c = s->p[i];
		bool letter = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');

		if (c == ':' && i == 0)
			return fail(u, "missing protocol scheme", NULL, "");
		if (c == ':')
			break;
		if (!letter && (i == 0 || c == '\0' || strchr("0123456789+-.", c) == NULL))
			return true;
	}
	if (i == s->len)
		return true;
	buf_add(&u->scheme, s->p, i);
	for (size_t k = 0; k < i; k++)
		if (u->scheme.data[k] >= 'A' && u->scheme.data[k] <= 'Z')
			u->scheme.data[k] += 'a' - 'A';
	*s = str_tail(*s, i + 1);
	return true;
}

static bool
read_path(struct uri *u, struct str path)
{
	u->raw_path = path;
	return unescape(u, path, PART_PATH, &u->path);
}

/* Parses the text between the scheme and the fragment. */
static bool
read_rest(struct uri *u, struct str rest)
{
	ptrdiff_t query = rest.len == 0 ? -1 : first_byte(rest, '?'), slash;
	bool scheme = u->scheme.len > 0;

	if (query >= 0) {
		u->raw_query = str_tail(rest, (size_t)query + 1);
		rest.len = (size_t)query;
	}
	if (!str_starts_with(rest, STR("/"))) {
		u->opaque = scheme ? rest : STR("");
		if (scheme)
			return true; /* opaque, as in mailto:a@b */
		slash = rest.len == 0 ? -1 : first_byte(rest, '/');
		if (rest.len > 0 &&
		    first_byte(str_from(rest.p, slash < 0 ? rest.len : (size_t)slash), ':') >= 0)
			return fail(u, "first path segment in URL cannot contain colon", NULL, "");
	}
	if ((scheme || !str_starts_with(rest, STR("///"))) && str_starts_with(rest, STR("//"))) {
		slash = str_find(rest, STR("/"), 2);
		if (slash < 0)
			slash = (ptrdiff_t)rest.len;
		u->has_authority = true;
		if (!read_authority(u, str_from(rest.p + 2, (size_t)slash - 2)))
			return false;
		rest = str_tail(rest, (size_t)slash);
	}
	return read_path(u, rest);
}

static bool
read_uri(struct uri *u, struct str s)
{
	ptrdiff_t hash = s.len == 0 ? -1 : first_byte(s, '#');
	struct str rest = s;
	size_t i;

	if (hash >= 0)
		rest.len = (size_t)hash;
	u->whole = rest;
	for (i = 0; i < rest.len; i++)
		if ((unsigned char)rest.p[i] < ' ' || rest.p[i] == 0x7f)
			return fail(u, "net/url: invalid control character in URL", NULL, "");
	if (str_eq_c(rest, "*")) {
		if (!read_path(u, rest))
			return false;
	} else if (!read_scheme(u, &rest) || !read_rest(u, rest)) {
		return false;
	}
	if (hash < 0)
		return true;
	u->whole = s;
	u->raw_fragment = str_tail(s, (size_t)hash + 1);
	return unescape(u, str_tail(s, (size_t)hash + 1), PART_FRAGMENT, &u->fragment);
}

bool
uri_read(struct builtin_ctx *ctx, struct str s, bool *ret_scheme, struct buf *path)
{
	struct uri u = { .ctx = ctx };
	bool ok = read_uri(&u, s);

	*ret_scheme = u.scheme.len > 0;
	buf_add_str(path, buf_str(&u.path));
	uri_fini(&u);
	return ok;
}

/* Returns Go's RawPath or RawFragment: `raw` if it differs from the default
 * encoding, otherwise "". */
static struct value
raw_encoding(struct builtin_ctx *ctx, struct str raw, const struct buf *read, const char *plain)
{
	struct buf canonical = { 0 };
	bool same;

	buf_add_percent_encoded(&canonical, buf_str(read), plain);
	same = str_eq(buf_str(&canonical), raw);
	buf_fini(&canonical);
	return same ? value_string_c("") :
		      value_string(str_from(arena_memdup(ctx->arena, raw.p, raw.len), raw.len));
}

bool
uri_object(struct builtin_ctx *ctx, struct str s, struct value *ret, struct value *ret_host)
{
	struct uri u = { .ctx = ctx };
	struct record record;
	bool ok = read_uri(&u, s) && record_new(ctx, 11, &record);
	bool force_query = ok && u.raw_query.p != NULL && u.raw_query.len == 0;
	const struct {
		const char *name;
		struct str text;
	} texts[] = { { "Scheme", buf_str(&u.scheme) }, { "Opaque", u.opaque },
		{ "Host", buf_str(&u.host) }, { "Path", buf_str(&u.path) },
		{ "RawQuery", u.raw_query }, { "Fragment", buf_str(&u.fragment) } };

	for (size_t i = 0; ok && i < ARRAY_LEN(texts); i++)
		record_set(&record, texts[i].name,
		    der_string(ctx,
			(struct der){ (const unsigned char *)texts[i].text.p, texts[i].text.len }));
	if (ok) {
		record_set(&record, "User", u.has_user ? value_object_from(NULL, 0) : VALUE_NIL);
		record_set(&record, "RawPath",
		    raw_encoding(ctx, u.raw_path, &u.path, PATH_PUNCTUATION));
		record_set(&record, "RawFragment",
		    raw_encoding(ctx, u.raw_fragment, &u.fragment, PATH_PUNCTUATION "?"));
		record_set(&record, "ForceQuery", value_bool(force_query));
		record_set(&record, "OmitHost",
		    value_bool(u.scheme.len > 0 && !u.has_authority && u.path.len > 0));
		*ret = record_value(&record);
		*ret_host = *value_object_get_c(*ret, "Host");
	}
	uri_fini(&u);
	return ok;
}

/* Returns true if Go keeps this encoding of a path. */
static bool
is_valid_path(struct str raw)
{
	for (size_t i = 0; i < raw.len; i++)
		if (!path_byte((unsigned char)raw.p[i]) &&
		    (raw.p[i] == '\0' || strchr("!'()*[]%", raw.p[i]) == NULL))
			return false;
	return true;
}

/* Appends the escaped path, in its original encoding if that is valid. */
static void
add_path(const struct uri *u, struct buf *out)
{
	if (is_valid_path(u->raw_path))
		buf_add_str(out, u->raw_path);
	else
		buf_add_percent_encoded(out, buf_str(&u->path), PATH_PUNCTUATION);
}

bool
uri_request(struct builtin_ctx *ctx, struct str s, struct buf *host, struct buf *path,
    struct str *ret_query)
{
	struct uri u = { .ctx = ctx };
	bool ok = read_uri(&u, s);

	if (ok) {
		buf_add_str(host, buf_str(&u.host));
		add_path(&u, path);
		*ret_query = u.raw_query;
	}
	uri_fini(&u);
	return ok;
}

bool
uri_text(struct builtin_ctx *ctx, struct str s, struct buf *out)
{
	struct uri u = { .ctx = ctx };
	bool ok = read_uri(&u, s);
	struct str raw = u.raw_path;
	size_t at = raw.p != NULL ? (size_t)(raw.p - s.p) : s.len;

	if (!ok) {
		uri_fini(&u);
		return false;
	}
	buf_add_str(out, buf_str(&u.scheme));
	buf_add(out, s.p + u.scheme.len, at - u.scheme.len);
	add_path(&u, out);
	if (raw.p != NULL)
		buf_add(out, raw.p + raw.len, s.len - at - raw.len);
	uri_fini(&u);
	return true;
}

/* -- builtins -- */

struct fields {
	struct builtin_ctx *ctx;
	struct value_pair pairs[8];
	size_t n;
	enum builtin_status status;
};

static void
add_field(struct fields *f, const char *name, struct str s)
{
	struct sink sink;
	struct value v;

	if (s.len == 0 || f->status != BUILTIN_OK)
		return;
	sink_init(&sink, f->ctx);
	sink_str(&sink, s);
	f->status = sink_end(&sink, &v);
	f->pairs[f->n++] = (struct value_pair){ value_string_c(name), v };
}

/* Adds the hostname, without brackets, and the port. */
static void
add_host(struct fields *f, struct str host)
{
	ptrdiff_t colon = last_byte(host, ':');
	struct str port = STR("");

	if (colon >= 0 && is_port(str_tail(host, (size_t)colon))) {
		port = str_tail(host, (size_t)colon + 1);
		host.len = (size_t)colon;
	}
	if (host.len > 1 && host.p[0] == '[' && host.p[host.len - 1] == ']')
		host = str_from(host.p + 1, host.len - 2);
	add_field(f, "hostname", host);
	add_field(f, "port", port);
}

enum builtin_status
builtin_uri_parse(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct uri u = { .ctx = ctx };
	struct fields f = { .ctx = ctx };
	struct value_pair *pairs;
	bool ok;

	if (!builtin_charge_steps(ctx, args[0].len))
		return BUILTIN_HALT;
	ok = read_uri(&u, value_str(args[0]));
	if (ok) {
		add_field(&f, "scheme", buf_str(&u.scheme));
		add_host(&f, buf_str(&u.host));
		add_field(&f, "path", buf_str(&u.path));
		add_field(&f, "raw_path",
		    is_plain_path(u.raw_path) ? buf_str(&u.path) : u.raw_path);
		add_field(&f, "raw_query", u.raw_query);
		add_field(&f, "fragment", buf_str(&u.fragment));
	}
	uri_fini(&u);
	if (!ok)
		return BUILTIN_ERROR;
	if (f.status != BUILTIN_OK)
		return f.status;
	pairs = builtin_pairs(ctx, f.n);
	if (pairs == NULL)
		return BUILTIN_HALT;
	memcpy(pairs, f.pairs, f.n * sizeof(*pairs));
	*ret = value_object_from(pairs, f.n);
	return BUILTIN_OK;
}

enum builtin_status
builtin_uri_is_valid(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct buf path = { 0 };
	bool ok, scheme;

	if (args[0].tag != VALUE_STRING || args[0].len == 0)
		return builtin_bool(false, ret);
	if (!builtin_charge_steps(ctx, args[0].len))
		return BUILTIN_HALT;
	ok = uri_read(ctx, value_str(args[0]), &scheme, &path);
	buf_fini(&path);
	return builtin_bool(ok, ret);
}
