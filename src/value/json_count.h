/* Counts the elements of JSON text without parsing it. A parsed element takes up to 16
 * times the bytes of its text, so a limit on bytes alone is a poor limit on memory. */
#pragma once

#include "base/str.h"

struct json_count {
	size_t elements; /* An upper bound of the number of values and keys. */
	size_t keys; /* Object keys, including duplicates. */
};

/* Counts the elements in `text`. For invalid JSON, the counts cover at least the part
 * that a parser reads before it fails. */
static inline struct json_count
json_count(struct str text)
{
	struct json_count count = { .elements = 1 };
	bool quoted = false;

	for (size_t i = 0; i < text.len; i++) {
		char c = text.p[i];

		if (c == '"') {
			quoted = !quoted;
		} else if (quoted) {
			i += c == '\\';
		} else {
			count.elements += c == ',' || c == ':' || c == '[' || c == '{';
			count.keys += c == ':';
		}
	}
	return count;
}
