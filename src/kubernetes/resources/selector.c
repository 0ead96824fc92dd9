/* Parser, matcher and formatter of label selectors. */
#include "kubernetes/resources/selector.h"

#include "base/ascii.h"

static bool
is_word_byte(char c)
{
	return ascii_is_digit(c) || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '-' ||
	    c == '_' || c == '.' || c == '/';
}

/* Removes `n` bytes, and the spaces after them, from `rest`. Returns the bytes. */
static struct str
take(struct str *rest, size_t n)
{
	struct str taken = str_from(rest->p, n);

	while (n < rest->len && ascii_is_space(rest->p[n]))
		n++;
	if (n > 0)
		*rest = str_from(rest->p + n, rest->len - n);
	return taken;
}

static struct str
take_word(struct str *rest)
{
	size_t n = 0;

	while (n < rest->len && is_word_byte(rest->p[n]))
		n++;
	return take(rest, n);
}

static bool
take_token(struct str *rest, const char *token)
{
	return str_starts_with(*rest, str_from_c(token)) && take(rest, strlen(token)).len > 0;
}

static bool
requirement_parse(struct arena *arena, struct str *rest, struct kube_requirement *term)
{
	term->negated = take_token(rest, "!");
	term->key = take_word(rest);
	if (term->key.len == 0 || term->negated)
		return term->key.len > 0;
	term->negated = take_token(rest, "!=");
	if (term->negated || take_token(rest, "==") || take_token(rest, "=")) {
		avec_push(arena, &term->values, take_word(rest));
		return true;
	}
	term->negated = take_token(rest, "notin");
	if (!term->negated && !take_token(rest, "in"))
		return true;
	if (!take_token(rest, "("))
		return false;
	do
		avec_push(arena, &term->values, take_word(rest));
	while (take_token(rest, ","));
	return take_token(rest, ")");
}

enum err
kube_selector_parse(struct arena *arena, struct str text, struct kube_selector *ret,
    struct diag *diag)
{
	struct kube_selector selector = { 0 };
	struct str rest = text;

	if (text.len > KUBE_SELECTOR_BYTES_MAX)
		return err_set(diag, ERR_LIMIT, "label selector is longer than %d bytes",
		    KUBE_SELECTOR_BYTES_MAX);
	take(&rest, 0);
	while (rest.len > 0) {
		struct kube_requirement term = { 0 };

		if ((selector.requirements.n > 0 && !take_token(&rest, ",")) ||
		    !requirement_parse(arena, &rest, &term))
			return err_set(diag, ERR_SYNTAX,
			    "invalid label selector at column %zu: expected a form such as "
			    "app=web,tier in (a,b),!canary",
			    text.len - rest.len + 1);
		avec_push(arena, &selector.requirements, term);
	}
	*ret = selector;
	return OK;
}

bool
kube_selector_matches(const struct kube_selector *selector, struct value labels)
{
	for (size_t i = 0; i < selector->requirements.n; i++) {
		const struct kube_requirement *term = &selector->requirements.items[i];
		const struct value *label = value_object_get(labels, value_string(term->key));
		bool found = label != NULL && term->values.n == 0;

		for (size_t j = 0; label != NULL && !found && j < term->values.n; j++)
			found = value_eq(*label, value_string(term->values.items[j]));
		if (found == term->negated)
			return false;
	}
	return true;
}

/* Appends a key or value. Returns false if it could change the selector's syntax. */
static bool
word_format(struct value word, struct buf *out)
{
	if (word.tag != VALUE_STRING)
		return false;
	for (uint32_t i = 0; i < word.len; i++) {
		if (!is_word_byte(word.text[i]))
			return false;
	}
	buf_add_str(out, value_str(word));
	return true;
}

static bool
expression_format(struct value expression, struct buf *out)
{
	static const struct {
		const char *name, *prefix, *infix;
	} operators[] = {
		{ "In", "", " in (" },
		{ "NotIn", "", " notin (" },
		{ "Exists", "", NULL },
		{ "DoesNotExist", "!", NULL },
	};
	struct value key = value_get(expression, value_string_c("key"));
	struct value name = value_get(expression, value_string_c("operator"));
	struct value values = value_get(expression, value_string_c("values"));
	size_t n_values = values.tag == VALUE_ARRAY ? values.len : 0;

	for (size_t i = 0; name.tag == VALUE_STRING && i < ARRAY_LEN(operators); i++) {
		if (!str_eq_c(value_str(name), operators[i].name))
			continue;
		buf_add_c(out, operators[i].prefix);
		if (!word_format(key, out) || key.len == 0 ||
		    (operators[i].infix == NULL) != (n_values == 0))
			return false;
		for (size_t j = 0; j < n_values; j++) {
			buf_add_c(out, j == 0 ? operators[i].infix : ",");
			if (!word_format(values.items[j], out))
				return false;
		}
		buf_add_c(out, n_values > 0 ? ")" : "");
		return true;
	}
	return false;
}

static bool
is_absent_or(struct value v, enum value_tag tag)
{
	return v.tag == VALUE_UNDEFINED || v.tag == VALUE_NULL || v.tag == tag;
}

enum err
kube_selector_format(struct value label_selector, struct buf *out, struct diag *diag)
{
	struct value labels = value_get(label_selector, value_string_c("matchLabels"));
	struct value terms = value_get(label_selector, value_string_c("matchExpressions"));
	uint32_t known = (uint32_t)value_defined(labels) + value_defined(terms);
	bool valid = is_absent_or(label_selector, VALUE_OBJECT) && label_selector.len == known &&
	    is_absent_or(labels, VALUE_OBJECT) && is_absent_or(terms, VALUE_ARRAY);
	size_t start = out->len;

	for (uint32_t i = 0; valid && i < labels.len; i++) {
		buf_add_c(out, out->len > start ? "," : "");
		valid = word_format(labels.pairs[i].key, out) && labels.pairs[i].key.len > 0;
		buf_add_byte(out, '=');
		valid = valid && word_format(labels.pairs[i].val, out);
	}
	for (uint32_t i = 0; valid && i < terms.len; i++) {
		buf_add_c(out, out->len > start ? "," : "");
		valid = expression_format(terms.items[i], out);
	}
	if (valid)
		return OK;
	out->len = start;
	return err_set(diag, ERR_INVAL,
	    "invalid label selector: expected matchLabels with valid label strings, or "
	    "matchExpressions with the operator In, NotIn, Exists or DoesNotExist");
}
