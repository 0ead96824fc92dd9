/* Writes values as YAML for people to read and edit. */
#pragma once

#include "value/value.h"

/* Appends the non-empty `object`, whose keys are strings at every level, as a block
 * mapping that is indented by `indent` spaces. The text has the same meaning in YAML 1.2
 * and in YAML 1.1, which kubectl reads. The caller bounds the depth. */
void yaml_output_add(struct value object, unsigned indent, struct buf *out);

/* Appends `text` as comment lines, wrapped at spaces. Nothing in it can end the comment. */
void yaml_output_add_comment(struct str text, unsigned indent, struct buf *out);
