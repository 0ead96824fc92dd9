/* Strict UTF-8 encoding and validation. Overlong forms, surrogates and values
 * above U+10FFFF are invalid. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/str.h"

enum {
	UTF8_MAX = 4, /* bytes per code point */
	UTF8_REPLACEMENT = 0xfffd,
};

/* Decodes the code point at `p` (len > 0) and returns its length in bytes. As
 * in Go, an invalid byte decodes as U+FFFD with length 1. */
unsigned utf8_decode(const char *p, size_t len, uint32_t *ret_rune);
/* Writes `rune` (invalid ones as U+FFFD) and returns the number of bytes. */
unsigned utf8_encode(uint32_t rune, char out[UTF8_MAX]);

/* Returns true if `s` is valid UTF-8. */
bool utf8_valid(struct str s);
/* Returns the number of code points, counting each invalid byte as one. */
size_t utf8_count(struct str s);
/* Replaces each invalid byte of a C string with '?', in place. */
void utf8_sanitize(char *text);
/* Returns `text` if it is valid. Otherwise returns a copy in `arena` with each
 * invalid byte replaced by U+FFFD, as Go does. */
struct str utf8_to_valid(struct arena *arena, struct str text);
/* Returns the offset of the first invalid byte, or s.len. */
size_t utf8_invalid_at(struct str s);
