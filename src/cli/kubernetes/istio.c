/* Translates the outlier detection of an Istio DestinationRule to a circuit. */
#include "base/clock.h"
#include "base/name_validation.h"
#include "cli/kubernetes/translation.h"

enum {
	DEFAULT_ERRORS = 5,
	DEFAULT_EJECTION_PERCENT = 10,
	ERRORS_MAX = 1000000000,
	OPEN_MIN_MS = 100,
	OPEN_MAX_MS = 3600000,
	ENVOY_MAX_EJECTION_MS = 300000,
};

/* Returns the outlier detection of a spec or subset, or else that of one of its ports. */
static struct source_field
detection_find(struct source_field parent)
{
	struct source_field policy = source_get(parent, "trafficPolicy");
	struct source_field ports = source_get(policy, "portLevelSettings");
	struct source_field found = source_get(policy, "outlierDetection");

	for (uint32_t i = 0, n = source_count(ports); i < n && !source_has(found); i++)
		found = source_get(source_at(ports, i), "outlierDetection");
	return found;
}

/* A Service is known by its name, and an external host by its whole domain. */
static void
service_translate(struct translation *t, struct source_field host)
{
	const char *text = source_text(host, "");
	struct str service = str_from(text,
	    source_matches("*.*.svc|*.*.svc.*", text) ? strcspn(text, ".") : strlen(text));

	if (!name_is_valid(NAME_ID, service))
		source_reject(host,
		    "expected one service, with a name of at most %d bytes; write a Circuit for "
		    "each service of a wildcard",
		    NAME_ID_BYTES);
	translation_set(t, "service", value_string(service));
}

static void
errors_translate(struct translation *t, struct source_field detection)
{
	struct source_field all = source_get(detection, "consecutive5xxErrors");
	struct source_field gateway = source_get(detection,
	    "consecutiveGatewayErrors|consecutiveErrors");
	/* The deprecated field turns off the default for 5xx errors. */
	int64_t errors = source_integer(all,
	    source_has(source_get(detection, "consecutiveErrors")) ? 0 : DEFAULT_ERRORS,
	    ERRORS_MAX);

	if (errors == 0)
		errors = source_integer(gateway, 0, ERRORS_MAX);
	if (source_has(gateway))
		source_note(gateway,
		    "Regent counts gateway errors together with all other failures; review "
		    "settings.consecutive_failures");
	translation_set(t, "settings/consecutive_failures", value_int(errors));
}

static void
duration_translate(struct translation *t, struct source_field field)
{
	int64_t ns = 0, ms;

	if (!clock_parse_duration(source_text(field, "30s"), &ns))
		source_reject(field, "expected a duration, such as 30s");
	ms = MAX(ns / NS_PER_MS, OPEN_MIN_MS);
	ms = MIN(ms, OPEN_MAX_MS);
	if (ms * NS_PER_MS != ns)
		source_note(field,
		    "settings.open_duration is %s, the nearest value that Regent accepts",
		    DURATION_TEXT(ms * NS_PER_MS));
	translation_set(t, "settings/open_duration", duration_value(t->arena, ms * NS_PER_MS));
	translation_set(t, "settings/max_open_duration",
	    duration_value(t->arena, MAX(ms, ENVOY_MAX_EJECTION_MS) * NS_PER_MS));
}

void
istio_translate(struct translation *t, struct source_field object)
{
	struct source_field spec = source_get(object, "spec");
	struct source_field subsets = source_get(spec, "subsets");
	struct source_field detection = detection_find(spec);

	for (uint32_t i = 0, n = source_count(subsets); i < n && !source_has(detection); i++)
		detection = detection_find(source_at(subsets, i));
	if (!source_has(detection)) {
		t->skipped =
		    "it has no outlierDetection; keep it for connectionPool, load balancing and "
		    "TLS";
		return;
	}
	source_remark(detection,
	    "keep the DestinationRule: through Envoy, Regent can reject calls to a service but "
	    "cannot eject one endpoint");
	service_translate(t, source_get(spec, "host"));
	translation_set(t, "each", value_string_c("instance"));
	errors_translate(t, detection);
	duration_translate(t, source_get(detection, "baseEjectionTime"));
	translation_set(t, "settings/max_ejection_percent",
	    value_int(source_integer(source_get(detection, "maxEjectionPercent"),
		DEFAULT_EJECTION_PERCENT, 100)));
}
