/* The scope of a bundle, a document or a signing key: all regions, one region, or one namespace.
 *
 *   *         the company's; it applies to every object
 *   eu        a region's
 *   eu/shop   a team's
 *
 * The object eu/shop/deployment/web lies in all three. A scope is "outer" to those that it
 * contains, and "inner" to those that contain it. */
#pragma once

#include "base/arena.h"
#include "base/str.h"

/* The order is that of precedence: the limits of a later level overrule those of an earlier one. */
enum scope_level { LEVEL_NAMESPACE, LEVEL_REGION, LEVEL_GLOBAL };
enum { SCOPE_LEVELS = LEVEL_GLOBAL + 1 };

struct scope { /* It borrows both parts. */
	struct str region; /* A name, or "*". */
	struct str namespace; /* Empty for a whole region, and for "*". */
};
#define GLOBAL_SCOPE ((struct scope){ STR("*"), STR("") })
#define REGION_SCOPE(name) ((struct scope){ (name), STR("") })
/* The scope of a row, a command or a request that has the fields `region` and `namespace`. */
#define SCOPE_OF(fields) ((struct scope){ (fields).region, (fields).namespace })

/* For printf(): "*", "eu" or "eu/shop". */
#define SCOPE_FMT STR_FMT "%s" STR_FMT
#define SCOPE_ARG(scope) \
	STR_ARG((scope).region), (scope).namespace.len == 0 ? "" : "/", STR_ARG((scope).namespace)

enum scope_level scope_level(struct scope scope);

/* Returns the scope of `level` that contains `scope`, or `scope` itself if that is outer to it. */
struct scope scope_outer(struct scope scope, enum scope_level level);

bool scope_eq(struct scope a, struct scope b);

/* Returns true if `inner` is `outer`, or lies within it. */
bool scope_contains(struct scope outer, struct scope inner);

/* Returns true if one of the scopes contains the other, so that an object can lie in both. */
bool scope_overlaps(struct scope a, struct scope b);

/* Splits "*", "eu" or "eu/shop", without validating the names. For the key of an object, it returns
 * the object's namespace. The result borrows from `text`. */
struct scope scope_parse(struct str text);

/* Returns "*", "eu" or "eu/shop" in `arena`. */
const char *scope_text(struct arena *arena, struct scope scope);

/* Returns "region *", "region eu" or "namespace eu/shop" in `arena`, for a message. */
const char *scope_describe(struct arena *arena, struct scope scope);

/* Returns the flags that select the scope, such as "--region eu --namespace shop", in `arena`. */
const char *scope_flags(struct arena *arena, struct scope scope);

/* Returns a copy in `arena`. */
struct scope scope_copy(struct arena *arena, struct scope scope);
