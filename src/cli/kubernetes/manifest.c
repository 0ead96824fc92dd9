/* Wraps a spec in a custom resource. */
#include "cli/kubernetes/manifest.h"

#include "api/wire/wire.h"

struct value
manifest_build(struct arena *arena, const struct manifest *manifest)
{
	struct str namespace = str_from_c(manifest->namespace);
	bool is_target = manifest->kind == CUSTOM_RESOURCE_TARGET;

	return OBJECT(arena, { "apiVersion", value_string_c(CUSTOM_RESOURCE_API_VERSION) },
	    { "kind", value_string_c(is_target ? "ScalingTarget" : "Circuit") },
	    { "metadata",
		OBJECT(arena, { "name", value_string_c(manifest->name) },
		    { "namespace", namespace.len == 0 ? VALUE_UNDEF : value_string(namespace) },
		    { "labels", manifest->labels }) },
	    { "spec",
		value_merge(arena, custom_resource_from_spec(arena, namespace, manifest->spec),
		    OBJECT(arena, { "scaleTargetRef", manifest->workload })) });
}
