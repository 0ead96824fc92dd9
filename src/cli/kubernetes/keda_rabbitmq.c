/* Finds the virtual host and the protocol of KEDA's RabbitMQ trigger. Both select the
 * value. Each is a field, a part of the broker's URL, or a secret that an import cannot read. */
#include "cli/kubernetes/translation.h"
#include "opa/server/opa.h"

/* Returns the virtual host of a URL, or "" if the URL is invalid. It is the whole path for
 * AMQP, and the last segment for the management API. */
static const char *
vhost_parse(struct arena *arena, const char *url, bool is_amqp)
{
	const char *authority = strstr(url, "://"), *path;
	struct str vhost;

	if (authority == NULL)
		return "";
	authority += strlen("://");
	path = authority + strcspn(authority, "/?#");
	/* With an unescaped character in the password, the path would be a part of it. */
	if (strchr(path, '@') != NULL)
		return "";
	path = arena_strndup(arena, path, strcspn(path, "?#"));
	if (path[0] == '/')
		path = is_amqp ? path + 1 : strrchr(path, '/') + 1;
	if (!opa_url_decode(arena, str_from_c(path), false, &vhost))
		return "";
	return vhost.len == 0 ? "/" : arena_strndup(arena, vhost.p, vhost.len);
}

struct source_field
keda_rabbitmq_resolve(struct source_field trigger)
{
	struct source_field metadata = source_get(trigger, "metadata");
	struct source_field protocol_field = source_get(metadata, "protocol");
	struct source_field vhost_field = source_get(metadata, "vhostName");
	struct arena *arena = trigger.reader->arena;
	const char *url = source_peek(source_get(metadata, "host"));
	const char *protocol = source_text(protocol_field, "auto");
	const char *vhost = source_text(vhost_field, "");

	if (strcmp(protocol, "auto") == 0 && source_matches("amqp://*|amqps://*", url))
		protocol = "amqp";
	/* KEDA offers these options only over HTTP. */
	else if (strcmp(protocol, "auto") == 0 &&
	    (source_matches("http://*|https://*", url) ||
		source_bool(source_get(metadata, "useRegex"), false) ||
		source_matches("[tT]rue",
		    source_peek(source_get(metadata, "excludeUnacknowledged"))) ||
		strcmp(source_peek(source_get(metadata, "mode")), "MessageRate") == 0))
		protocol = "http";
	if (!source_matches("amqp|http", protocol))
		source_reject(protocol_field,
		    "decides whether unacknowledged messages count, but the trigger does not show "
		    "it; set it to amqp or http and import again");
	/* A TriggerAuthentication can override the URL's virtual host. */
	if (vhost[0] == '\0' && !source_has(source_get(trigger, "authenticationRef")))
		vhost = vhost_parse(arena, url, strcmp(protocol, "amqp") == 0);
	if (vhost[0] == '\0')
		source_reject(vhost_field,
		    "the trigger does not show the virtual host, which may be in a secret; set it "
		    "(the default is /) and import again");
	metadata.value = value_merge(arena,
	    OBJECT(arena, { "protocol", value_string_c(protocol) },
		{ "vhostName", value_string_c(vhost) }),
	    metadata.value.tag == VALUE_OBJECT ? metadata.value : value_object_from(NULL, 0));
	return metadata;
}
