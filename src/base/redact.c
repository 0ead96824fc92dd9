/* Redacts secrets in URLs (RFC 3986) and in process arguments. Text is changed
 * in place and keeps its length, because neither the logger nor the kernel's
 * argument area can allocate. */
#include "base/redact.h"

#include <string.h>
#include <strings.h>

#include "base/base.h"

#define URL_END " \t\n\""

/* Returns true if the first `len` bytes of `name` end with a word that suggests
 * a secret, as in access_token, X-Amz-Signature or --signing-key. */
static bool
is_secret_name(const char *name, size_t len)
{
	static const char *const words[] = { "auth", "authorization", "credential", "jwt", "key",
		"passwd", "password", "secret", "sig", "signature", "token", "webhook" };

	for (size_t i = 0; i < ARRAY_LEN(words); i++) {
		size_t n = strlen(words[i]);

		if (n <= len && strncasecmp(name + len - n, words[i], n) == 0)
			return true;
	}
	return false;
}

static bool
mask(char *from, const char *to)
{
	memset(from, '*', (size_t)(to - from));
	return to != from;
}

/* Redacts the value of NAME=VALUE, which ends at `end`, if it is a secret. Any
 * header of a service may be one. */
static bool
redact_assignment(char *name, const char *end)
{
	char *equals = memchr(name, '=', (size_t)(end - name));
	size_t len;

	if (equals == NULL)
		return false;
	len = (size_t)(equals - name);
	return (is_secret_name(name, len) ||
		   str_find(str_from(name, len), STR(".headers."), 0) >= 0) &&
	    mask(equals + 1, end);
}

bool
redact_urls(char *text)
{
	bool found = false;

	while ((text = strstr(text, "://")) != NULL) {
		char *at;

		text += strlen("://");
		at = memrchr(text, '@', strcspn(text, "/?#" URL_END));
		found |= at != NULL && mask(text, at);
		text += strcspn(text, "?#" URL_END);
		while (*text == '?' || *text == '&') {
			char *name = text + 1;

			text = name + strcspn(name, "&#" URL_END);
			found |= redact_assignment(name, text);
		}
		/* A join token is URL#SECRET. */
		if (*text == '#')
			found |= mask(text + 1, text + strcspn(text, URL_END));
	}
	return found;
}

char **
redact_arguments(struct arena *arena, int argc, char **argv)
{
	char **copy = arena_zalloc(arena, ((size_t)argc + 1) * sizeof(*copy));

	for (int i = 0; i < argc; i++)
		copy[i] = arena_strdup(arena, argv[i]);
	for (int i = 1; i < argc; i++) {
		const char *flag = copy[i - 1];
		char *end = strchr(argv[i], '\0');

		if (strncmp(flag, "--", 2) == 0 && strchr(flag, '=') == NULL &&
		    is_secret_name(flag, strlen(flag)))
			mask(argv[i], end);
		/* Assignments can nest, as in --set=services.a.token=SECRET. */
		for (char *name = argv[i]; name < end; name += strcspn(name, "=") + 1)
			redact_assignment(name, end);
		redact_urls(argv[i]);
	}
	return copy;
}
