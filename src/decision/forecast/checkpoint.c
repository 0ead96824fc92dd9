/* Encodes a forecaster's learned state as base64url: a format byte, and then
 * the numbers of each part in big-endian order. */
#include <math.h>
#include <stddef.h>
#include <string.h>

#include "base/jws.h"
#include "decision/forecast/internal.h"
#include "regent/version.h"

#define PART(member, type) \
	{ offsetof(struct forecaster, member), \
	    sizeof(((struct forecaster *)0)->member), sizeof(type) }
/* A change to any of these structs needs a new REGENT_FORMAT_FORECAST. */
static const struct {
	size_t offset, size, width;
} parts[] = {
	PART(control, double),
	PART(capacity, double),
	PART(trial, double),
	PART(model.stats, double),
	PART(model.errors, float),
	PART(model.profiles, uint16_t),
};

/* Copies one number, converting between host and big-endian order. */
static void
copy_number(unsigned char *to, const unsigned char *from, size_t width)
{
	const uint16_t one = 1;
	bool little_endian = *(const unsigned char *)&one == 1;

	for (size_t i = 0; i < width; i++)
		to[i] = from[little_endian ? width - 1 - i : i];
}

static bool
is_finite(const unsigned char *number, size_t width)
{
	double d = 0;
	float f = 0;

	if (width == sizeof(d))
		memcpy(&d, number, sizeof(d));
	if (width == sizeof(f))
		memcpy(&f, number, sizeof(f));
	return isfinite(d) && isfinite(f);
}

void
forecaster_encode(const struct forecaster *f, struct buf *out)
{
	unsigned char bytes[1 + sizeof(*f)] = { REGENT_FORMAT_FORECAST };
	size_t len = 1;

	if (f->control.step == 0)
		return;
	for (size_t p = 0; p < ARRAY_LEN(parts); p++) {
		const unsigned char *from = (const unsigned char *)f + parts[p].offset;

		for (size_t i = 0; i < parts[p].size; i += parts[p].width)
			copy_number(bytes + len + i, from + i, parts[p].width);
		len += parts[p].size;
	}
	jws_encode(str_from((const char *)bytes, len), out);
}

static bool
read_parts(struct str bytes, struct forecaster *f)
{
	const unsigned char *from = (const unsigned char *)bytes.p;
	size_t len = 1;

	if (bytes.len == 0 || from[0] != REGENT_FORMAT_FORECAST)
		return false;
	for (size_t p = 0; p < ARRAY_LEN(parts); p++) {
		unsigned char *to = (unsigned char *)f + parts[p].offset;

		if (bytes.len < len + parts[p].size)
			return false;
		for (size_t i = 0; i < parts[p].size; i += parts[p].width) {
			copy_number(to + i, from + len + i, parts[p].width);
			if (!is_finite(to + i, parts[p].width))
				return false;
		}
		len += parts[p].size;
	}
	return len == bytes.len;
}

enum err
forecaster_decode(struct forecaster *f, struct str text)
{
	struct forecaster decoded = { 0 };
	struct buf bytes = { 0 };
	bool valid = text.len <= FORECAST_STATE_MAX &&
	    jws_decode(text, &bytes) == OK && read_parts(buf_str(&bytes), &decoded);

	buf_fini(&bytes);
	if (valid)
		*f = decoded;
	return valid ? OK : ERR_CORRUPT;
}
