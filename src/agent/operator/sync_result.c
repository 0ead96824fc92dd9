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

const char *
approval_command(const struct resource *r, const char *digest, struct arena *arena)
{
	return arena_printf(arena,
	    "kubectl annotate --overwrite %s." CUSTOM_RESOURCE_GROUP " %s%s%s " APPROVE_ANNOTATION
	    "=%s",
	    r->type->plural, r->name, r->namespace[0] == '\0' ? "" : " -n ", r->namespace, digest);
}

/* Replaces the first line of the controller's message, which is the remedy for `regent`. The
 * remedy comes first, because a long message is truncated. A single line has a remedy that an
 * annotation cannot replace: only an author of the region may approve. */
void
resource_set_held(struct resource *r, const char *digest, const char *message)
{
	const char *newline = strchr(message, '\n');
	struct arena *arena = arena_new();

	if (newline == NULL)
		cause_set(&r->rejected, "Held", "%s", message);
	else
		cause_set(&r->rejected, "Held", "the change needs approval: run `%s`; %s",
		    approval_command(r, digest, arena), newline + 1);
	arena_free(arena);
}

void
resource_set_result(struct resource *r, enum err e, const char *text, const char *invalid)
{
	const char *reason = invalid;
	char digest[SHA256_HEX_SIZE];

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
		content_digest(r, digest);
		resource_set_held(r, digest, text);
		return;
	case ERR_REFUSED:
		reason = r->type->is_bundle ? invalid : "Conflict";
		break;
	case ERR_EXISTS:
		reason = "Conflict";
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
