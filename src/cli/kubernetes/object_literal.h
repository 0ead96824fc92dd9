/* Shorthand for building the nested objects of Kubernetes manifests. */
#pragma once

#include "api/wire/wire.h"

/* Builds an object from { "name", value } pairs. Undefined values are omitted. */
#define OBJECT(arena, ...) wire_object(arena, (struct wire_field[]){ __VA_ARGS__, { 0 } })
