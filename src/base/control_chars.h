/* Escaping of characters that let untrusted text control a terminal or reorder
 * what a reader sees (CVE-2021-42574). Thread-safe. */
#pragma once

#include "base/base.h"

/* Returns true for C0 and C1 controls, DEL, the Unicode line separators and the
 * bidirectional controls. */
bool rune_is_control(uint32_t rune);

/* Appends `text` with each control character as \uXXXX, apart from tabs and line
 * ends, and each invalid byte as U+FFFD. JSON text keeps its meaning. */
void control_chars_escape(struct str text, struct buf *out);
