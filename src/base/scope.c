/* Compares, parses and prints scopes. */
#include "base/scope.h"

#include "base/region_key.h"

enum scope_level
scope_level(struct scope scope)
{
	if (scope.namespace.len != 0)
		return LEVEL_NAMESPACE;
	return str_eq_c(scope.region, "*") ? LEVEL_GLOBAL : LEVEL_REGION;
}

struct scope
scope_outer(struct scope scope, enum scope_level level)
{
	if (level == LEVEL_GLOBAL)
		return GLOBAL_SCOPE;
	return level == LEVEL_REGION ? REGION_SCOPE(scope.region) : scope;
}

bool
scope_eq(struct scope a, struct scope b)
{
	return str_eq(a.region, b.region) && str_eq(a.namespace, b.namespace);
}

bool
scope_contains(struct scope outer, struct scope inner)
{
	return scope_eq(outer, scope_outer(inner, scope_level(outer)));
}

bool
scope_overlaps(struct scope a, struct scope b)
{
	return scope_contains(a, b) || scope_contains(b, a);
}

struct scope
scope_parse(struct str text)
{
	struct str rest = region_key_name(text), namespace = region_key_region(rest);

	if (rest.len == text.len)
		return REGION_SCOPE(text);
	return (struct scope){ region_key_region(text), namespace.len != 0 ? namespace : rest };
}

const char *
scope_text(struct arena *arena, struct scope scope)
{
	return arena_printf(arena, SCOPE_FMT, SCOPE_ARG(scope));
}

const char *
scope_describe(struct arena *arena, struct scope scope)
{
	return arena_printf(arena, "%s " SCOPE_FMT,
	    scope_level(scope) == LEVEL_NAMESPACE ? "namespace" : "region", SCOPE_ARG(scope));
}

const char *
scope_flags(struct arena *arena, struct scope scope)
{
	if (scope_level(scope) == LEVEL_GLOBAL)
		return "--region '*'";
	if (scope_level(scope) == LEVEL_REGION)
		return arena_printf(arena, "--region " STR_FMT, STR_ARG(scope.region));
	return arena_printf(arena, "--region " STR_FMT " --namespace " STR_FMT,
	    STR_ARG(scope.region), STR_ARG(scope.namespace));
}

static struct str
copy_part(struct arena *arena, struct str part)
{
	return part.len == 0 ? STR("") : str_from(arena_strndup(arena, part.p, part.len), part.len);
}

struct scope
scope_copy(struct arena *arena, struct scope scope)
{
	return (struct scope){ copy_part(arena, scope.region), copy_part(arena, scope.namespace) };
}
