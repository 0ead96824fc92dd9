/* The controllers' response to a resource's spec, and the approval of a held change. */
#pragma once

#include "agent/operator/internal.h"

/* Returns the argument `approve` for the resource's content, in `arena`, or undefined unless
 * its annotation names that content. */
struct value resource_approval(const struct resource *r, struct arena *arena);

/* Returns the command that sets the resource's annotation to `digest`, in `arena`. */
const char *approval_command(const struct resource *r, const char *digest, struct arena *arena);

/* Records that the controllers hold the resource's spec with this message, until `digest` is
 * approved. */
void resource_set_held(struct resource *r, const char *digest, const char *message);

/* Records the controllers' response to the resource's spec, and when to send it again.
 * `invalid` is the reason for an error in the content. */
void resource_set_result(struct resource *r, enum err e, const char *text, const char *invalid);
