/* Rules in C: what `regent build -t c` writes of the byte code, and what the
 * library compares with it before it runs what was compiled. See
 * <regent/compiled.h>. */
#pragma once

#include "rego/plan/ir.h"

/* Marks the functions that the rules at and below a node may need, as far as they can
 * be written in C: `ret` has room for all functions of the program. */
void emit_choose(const struct ir_program *program, int32_t node, bool *ret);

/* Appends the marked functions, rule_NUMBER each, and `rules`, the table of them; then
 * the same of their straight forms. */
void emit_rules(const struct ir_program *program, const bool *marked,
    struct buf *out);

/* Appends a whole file with them and the bundle that they come from, which defines
 * the struct regent_compiled `name`. */
void emit_file(const struct ir_program *program, const bool *marked,
    struct str bundle, const char *name, struct buf *out);
/* SHA-256 of the marked functions, as they are written. */
void emit_digest(const struct ir_program *program, const bool *marked,
    char ret[SHA256_HEX_SIZE]);
