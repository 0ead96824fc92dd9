/* Matches the names of an ingress proxy's back ends against the templates of dialects.def. */
#include "api/row/backend_name.h"

#define LABEL_REGEX "[a-z0-9-]*"

/* Removes the characters of a DNS label from the start of `text`, and returns them. */
static struct str
take_label(struct str *text)
{
	struct str label = str_from(text->p, 0);

	for (; label.len < text->len; label.len++) {
		char c = text->p[label.len];

		if ((c < 'a' || c > 'z') && (c < '0' || c > '9') && c != '-')
			break;
	}
	*text = str_from(text->p + label.len, text->len - label.len);
	return label;
}

struct str
backend_name_word(const char *template)
{
	return str_from(template, strspn(template, "ABCDEFGHIJKLMNOPQRSTUVWXYZ"));
}

static bool
is_name_word(struct str word)
{
	return str_eq_c(word, "SERVICE") || str_eq_c(word, "ROUTE");
}

bool
backend_name_is_valid(struct str text)
{
	const struct str infix = STR(BACKEND_RULE_INFIX);
	uint64_t index;

	if (text.len == 0 || take_label(&text).len == 0)
		return false;
	return text.len == 0 ||
	    (str_starts_with(text, infix) &&
		str_to_u64(str_from(text.p + infix.len, text.len - infix.len), &index));
}

static bool
parse_by_template(const char *template, struct str text, struct backend_name *ret)
{
	struct backend_name found = { STR(""), STR(""), STR("") };

	while (*template != '\0') {
		struct str word = backend_name_word(template), label;

		if (word.len == 0) {
			if (text.len == 0 || text.p[0] != *template)
				return false;
			text = str_from(text.p + 1, text.len - 1);
			template += 1;
			continue;
		}
		label = take_label(&text);
		template += word.len;
		if (str_eq_c(word, "NAMESPACE"))
			found.namespace = label;
		else if (is_name_word(word))
			found.name = label;
		else if (str_eq_c(word, "INDEX"))
			found.rule = label;
	}
	if (text.len != 0 || found.namespace.len == 0 || found.name.len == 0)
		return false;
	*ret = found;
	return true;
}

bool
backend_name_parse(const char *const *templates, struct str text, struct backend_name *ret)
{
	for (; text.len != 0 && *templates != NULL; templates++)
		if (parse_by_template(*templates, text, ret))
			return true;
	return false;
}

static void
add_template_regex(const char *template, const char *namespaces, const char *names, struct buf *out)
{
	while (*template != '\0') {
		struct str word = backend_name_word(template);

		if (word.len == 0)
			buf_printf(out, "%s%c", strchr(".|", *template) != NULL ? "\\" : "",
			    *template);
		else if (namespaces != NULL && str_eq_c(word, "NAMESPACE"))
			buf_printf(out, "(%s)", namespaces);
		else if (names != NULL && is_name_word(word))
			buf_printf(out, "(%s)", names);
		else
			buf_add_c(out, LABEL_REGEX);
		template += MAX(word.len, (size_t)1);
	}
}

void
backend_name_add_regex(const char *const *templates, const char *namespaces, const char *names,
    struct buf *out)
{
	for (size_t i = 0; templates[i] != NULL; i++) {
		buf_add_c(out, i == 0 ? "" : "|");
		add_template_regex(templates[i], namespaces, names, out);
	}
}
