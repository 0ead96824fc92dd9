/* Places that somebody has for long. */
#include "net/http/client_quota.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/limit.h"

enum {
	CROWD_TELL_S = 60,
	CROWD_TEXT_MAX = PKI_URI_MAX + 200,
};

struct sitter {
	char name[PKI_URI_MAX];
	unsigned n;
};

void
crowd_tell(struct crowd *crowd, const char *fmt, ...)
{
	int64_t now_ns = clock_mono_ns();
	char text[CROWD_TEXT_MAX];
	va_list ap;

	if (crowd->tell == NULL || (crowd->told_ns != 0 &&
	    now_ns - crowd->told_ns < CROWD_TELL_S * NS_PER_S))
		return;
	crowd->told_ns = now_ns;
	va_start(ap, fmt);
	IGNORED(vsnprintf(text, sizeof(text), fmt, ap));
	va_end(ap);
	crowd->tell(text);
}

/* False where that may be anybody. */
static bool
name_of(const struct http_who *who, char out[PKI_URI_MAX])
{
	if (who->certified)
		pki_identity_write(&who->identity, out);
	else if (who->token != HTTP_ANYBODY)
		IGNORED(snprintf(out, PKI_URI_MAX, "the token in line %u",
		    who->token_line));
	else if (who->local)
		IGNORED(snprintf(out, PKI_URI_MAX, "user %u",
		    (unsigned)who->uid));
	else
		IGNORED(snprintf(out, PKI_URI_MAX, "%s", who->machine[0] == '\0' ?
		    "somebody" : who->machine));
	return who->certified || who->token != HTTP_ANYBODY || who->local ||
	    who->machine[0] != '\0';
}

struct sitter *
seat_take(struct seats *seats, const struct http_who *who)
{
	char name[PKI_URI_MAX];
	unsigned most = name_of(who, name) ?
	    MAX(seats->max * LIMIT_PERSON_SHARE / 100, 1u) : seats->max;
	struct sitter *sitter = map_get(&seats->sitters, str_from_c(name));

	if (seats->n >= seats->max || (sitter != NULL && sitter->n >= most)) {
		crowd_tell(&seats->crowd, "%u of %u %s are taken, %u of them by "
		    "%s, who gets no more", seats->n, seats->max, seats->what,
		    sitter == NULL ? 0 : sitter->n, name);
		return NULL;
	}
	if (sitter == NULL) {
		sitter = mem_zalloc(sizeof(*sitter));
		memcpy(sitter->name, name, strlen(name) + 1);
		IGNORED(map_put(&seats->sitters, str_from_c(sitter->name),
		    sitter) != NULL);
	}
	sitter->n++;
	seats->n++;
	return sitter;
}

void
seat_give(struct seats *seats, struct sitter *sitter)
{
	if (sitter == NULL)
		return;
	seats->n--;
	if (--sitter->n != 0)
		return;
	IGNORED(map_delete(&seats->sitters, str_from_c(sitter->name)) == NULL);
	mem_free(sitter);
	if (seats->n != 0)
		return;
	map_fini(&seats->sitters);
	seats->sitters = (struct map){ 0 };
}
