/* Skips JSON values that a projection excludes. Private to src/value. */
#pragma once

/* Validates the value at `p`, after optional white space, and returns its end.
 * The text must end with JSON_PAD zeros. A skipped value is one that the parser
 * accepts within `depth` levels. NULL means that the parser must decide: the
 * value is invalid or unusual, such as a huge exponent or deep nesting. */
char *json_skip(char *p, unsigned depth);
