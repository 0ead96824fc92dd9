/* Records the controllers' response to a resource's spec, which may be a request for approval. */
#include "agent/operator/sync_result.h"

#include "agent/operator/cause.h"
#include "agent/operator/retry.h"

enum { TRANSIENT_FAILURES = 3 }; /* Fewer in a row do not appear in the status. */

/* An approval names the content, so that an annotation that stays approves no later change. */
static void
content_digest(const struct resource *r, char ret[SHA256_HEX_SIZE])
{
	if (r->type->kind == KIND_BUNDLE)
		memcpy(ret, r->type->op->bundle.sha256, SHA256_HEX_SIZE);
	else
		sha256_hex(r->spec, strlen(r->spec), ret);
	ret[APPROVAL_DIGITS] = '\0';
}

struct value
resource_approval(const struct resource *r, struct arena *arena)
{
	char digest[SHA256_HEX_SIZE];

	content_digest(r, digest);
	return strcmp(digest, r->approval) != 0 ?
	    VALUE_UNDEF :
	    value_string_c(arena_printf(arena, "annotation " APPROVE_ANNOTATION " of %s", r->id));
}

/* Replaces the first line of the controller's message, which is the remedy for `regent`. The
 * remedy comes first, because a long message is truncated. A single line has a remedy that an
 * annotation cannot replace: only an author of the region may approve. */
static void
set_held(struct resource *r, const char *message)
{
	const char *newline = strchr(message, '\n');
	char digest[SHA256_HEX_SIZE];

	if (newline == NULL) {
		cause_set(&r->rejected, "Held", "%s", message);
		return;
	}
	content_digest(r, digest);
	cause_set(&r->rejected, "Held",
	    "the change needs approval: run `kubectl annotate --overwrite %s." CUSTOM_RESOURCE_GROUP
	    " %s%s%s " APPROVE_ANNOTATION "=%s`; %s",
	    r->type->plural, r->name, r->namespace[0] == '\0' ? "" : " -n ", r->namespace, digest,
	    newline + 1);
}

void
resource_set_result(struct resource *r, enum err e, const char *text, const char *invalid)
{
	const char *reason = invalid;

	retry_schedule(&r->sync_retry, e != OK);
	switch (e) {
	case OK:
		cause_clear(&r->rejected);
		return;
	case ERR_INVAL:
	case ERR_SYNTAX:
	case ERR_CORRUPT:
	case ERR_EVAL:
		break;
	case ERR_HELD:
		set_held(r, text);
		return;
	case ERR_REFUSED:
		reason = r->type->kind == KIND_BUNDLE ? invalid : "Conflict";
		break;
	case ERR_LIMIT:
		reason = "LimitExceeded";
		break;
	case ERR_DENIED:
		reason = "Forbidden";
		break;
	default:
		if (r->sync_retry.failures < TRANSIENT_FAILURES || r->rejected.reason != NULL)
			return;
		reason = "SyncFailed";
	}
	cause_set(&r->rejected, reason, "%s", text);
}
