/* The controllers' response to a resource's spec, and the approval of a held change. */
#pragma once

#include "agent/operator/internal.h"

/* Returns the argument `approve` for the resource's content, in `arena`, or undefined unless
 * its annotation names that content. */
struct value resource_approval(const struct resource *r, struct arena *arena);

/* Records the controllers' response to the resource's spec, and when to send it again.
 * `invalid` is the reason for an error in the content. */
void resource_set_result(struct resource *r, enum err e, const char *text, const char *invalid);
