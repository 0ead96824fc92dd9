/* Path normalization (RFC 3986, section 6.2.2) for policies and circuit routes.
 *
 * The proxy forwards the original path, and servers read some spellings differently:
 * "/admin/../x" is below /admin for one and not for another. No normal form is safe for
 * those, so they are also reported as ambiguous. */
#include "base/ascii.h"
#include "opa/envoy/internal.h"

/* Returns true for the common paths that need no change. */
static bool
is_normal(struct str path)
{
	for (size_t i = 0; i < path.len; i++) {
		unsigned char c = (unsigned char)path.p[i];

		if (c <= ' ' || c > '~' || c == '%' || c == ';' || c == '\\' || c == '#' ||
		    (i == 0 ? c != '/' : path.p[i - 1] == '/' && (c == '/' || c == '.')))
			return false;
	}
	return true;
}

/* Removes the scheme and authority of an absolute-form target. A leading "//" never
 * starts an authority, because many servers merge the slashes (CVE-2026-26205). */
static struct str
strip_authority(struct str path)
{
	struct str rest = path;

	if (!str_ends_with(opa_cut(&rest, '/'), STR(":")) || opa_cut(&rest, '/').len != 0)
		return path;
	(void)opa_cut(&rest, '/');
	return rest;
}

/* Decodes percent escapes, turns backslashes into slashes and drops path parameters. */
static struct str
decode(struct arena *arena, struct str path, const char **ambiguity)
{
	char *out = arena_alloc(arena, path.len + 1);
	bool in_parameter = false;
	size_t n = 0;

	for (size_t i = 0; i < path.len; i++) {
		int c = (unsigned char)path.p[i];

		if (c == ';') {
			*ambiguity = "a path parameter";
			in_parameter = true;
		} else if (c == '%' && i + 2 < path.len && ascii_hex(path.p[i + 1]) >= 0 &&
		    ascii_hex(path.p[i + 2]) >= 0) {
			c = ascii_hex(path.p[i + 1]) * 16 + ascii_hex(path.p[i + 2]);
			i += 2;
		} else if (c == '%' || c == ' ') {
			*ambiguity = "a space or an invalid percent escape";
		} else if (c == '/') {
			in_parameter = false;
		}
		if (c < ' ' || c == 0x7f || c == '\\')
			*ambiguity = "a control character or a backslash";
		if (c == '\0')
			break;
		if (!in_parameter)
			out[n++] = (char)(c == '\\' ? '/' : c);
	}
	if (!utf8_valid(str_from(out, n)))
		*ambiguity = "invalid UTF-8";
	return str_from(out, n);
}

/* Merges slashes and resolves dot segments. A trailing slash remains. */
static struct str
resolve_segments(struct arena *arena, struct str path, const char **ambiguity)
{
	char *out = arena_alloc(arena, path.len + 1);
	size_t n = 0;

	out[n++] = '/';
	while (path.len > 0) {
		size_t before = path.len;
		struct str segment = opa_cut(&path, '/');

		if (str_eq_c(segment, "..") || str_starts_with(segment, STR("..;"))) {
			*ambiguity = "the segment \"..\"";
			n -= n > 1;
			while (out[n - 1] != '/')
				n--;
		} else if (segment.len != 0 && !str_eq_c(segment, ".")) {
			memcpy(out + n, segment.p, before - path.len);
			n += before - path.len;
		}
	}
	return str_from(out, n);
}

struct opa_envoy_path
opa_envoy_normalize_path(struct arena *arena, struct str target)
{
	struct opa_envoy_path path = { STR(""), NULL };
	struct str text;

	if (target.len == 0)
		return path;
	if (envoy_contains(target, "#"))
		path.ambiguity = "a fragment";
	path.text = opa_cut(&target, '?');
	if (is_normal(path.text) || str_eq_c(path.text, "*"))
		return path;
	if (path.text.p[0] != '/')
		path.ambiguity = "no leading slash";
	text = decode(arena, strip_authority(opa_cut(&path.text, '#')), &path.ambiguity);
	path.text = resolve_segments(arena, text, &path.ambiguity);
	return path;
}
