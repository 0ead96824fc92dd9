/* Inside of value/: passing over a JSON value that nobody wants. */
#pragma once

/* Where the value ends that begins at `p`, or behind white space there, in a text that
 * ends with JSON_PAD zeros. It is one that the reader accepts within `depth` levels.
 * NULL says no more than that the reader has to look: at what is wrong, and at what is
 * rare, such as huge exponents and deep nesting. */
char *json_skip(char *p, unsigned depth);
