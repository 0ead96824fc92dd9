/* Encodes a forecaster's learned state as a bit string in base64url: a format byte, the
 * floating-point numbers without their trailing zero bytes, and the profiles as differences in
 * an adaptive exponential Golomb code. Noisy profiles are rounded until the text fits
 * FORECAST_CHECKPOINT_MAX. */
#include <math.h>
#include <stddef.h>
#include <string.h>

#include "base/jws.h"
#include "decision/forecast/internal.h"
#include "regent/version.h"

enum {
	BYTES_MAX = FORECAST_CHECKPOINT_MAX / 4 * 3, /* Before base64. */
	LENGTH_BITS = 4, /* Of a number's length in bytes, and of the count of dropped bits. */
	SLOT_BITS = 16,
	MANTISSA_BITS = 10, /* Of a profile's slot. At most these are dropped. */
	MEAN_LENGTH_SLOTS = 4, /* The code follows the size of this many differences. */
};

/* clang-format off */
#define PART(member, type) \
	{ offsetof(struct forecaster, member), \
	    sizeof(((struct forecaster *)0)->member), sizeof(type) }
/* clang-format on */
/* A change to any of these structs, or to the profiles, needs a new REGENT_FORMAT_FORECAST. */
static const struct {
	size_t offset, size, width;
} parts[] = {
	PART(control, double),
	PART(capacity.baseline, double),
	PART(capacity.saturation, double),
	PART(model.stats, double),
	PART(model.errors, float),
};

/* One set of functions writes and reads, so that the two cannot differ. */
struct coder {
	bool reads, failed;
	size_t at, end; /* In bits. */
	unsigned char bytes[BYTES_MAX];
};

/* Writes the low `n` bits of `value`, or reads `n` bits. Returns them. */
static uint64_t
code_bits(struct coder *c, uint64_t value, unsigned n)
{
	uint64_t bits = 0;

	c->failed |= c->at + n > c->end;
	while (!c->failed && n != 0) {
		unsigned room = 8 - c->at % 8, take = MIN(room, n), mask = (1u << take) - 1;
		unsigned char *byte = &c->bytes[c->at / 8];

		n -= take;
		c->at += take;
		if (!c->reads)
			*byte |= (unsigned char)((value >> n & mask) << (room - take));
		bits = bits << take | ((unsigned)*byte >> (room - take) & mask);
	}
	return bits;
}

/* Codes a double or a float. Most are 0 or small integers, which end in zero bytes. */
static void
code_number(struct coder *c, unsigned char *number, size_t width)
{
	union {
		uint64_t bits;
		double value;
	} d = { 0 };
	union {
		uint32_t bits;
		float value;
	} f = { 0 };
	void *copy = width == sizeof(d) ? (void *)&d : (void *)&f;
	unsigned len = (unsigned)width;
	uint64_t bits;

	memcpy(copy, number, width);
	for (bits = d.bits | f.bits; len != 0 && (bits & 0xff) == 0; len--)
		bits >>= 8;
	len = (unsigned)code_bits(c, len, LENGTH_BITS);
	c->failed |= len > width;
	bits = len == 0 || c->failed ? 0 : code_bits(c, bits, 8 * len) << 8 * (width - len);
	if (width == sizeof(d))
		d.bits = bits;
	else
		f.bits = (uint32_t)bits;
	c->failed |= c->reads && !(isfinite(d.value) && isfinite(f.value));
	memcpy(number, copy, width);
}

/* Returns true if the number at `offset` is below the diagonal of the normal equations, which
 * are symmetric. */
static bool
is_mirrored(size_t offset)
{
	size_t i = (offset - offsetof(struct forecaster, model.stats.xx)) / sizeof(double);

	return i < FEATURES * FEATURES && i / FEATURES > i % FEATURES;
}

static void
code_numbers(struct coder *c, struct forecaster *f)
{
	c->failed |= code_bits(c, REGENT_FORMAT_FORECAST, 8) != REGENT_FORMAT_FORECAST;
	for (size_t p = 0; p < ARRAY_LEN(parts); p++)
		for (size_t i = 0; i < parts[p].size; i += parts[p].width)
			if (!is_mirrored(parts[p].offset + i))
				code_number(c, (unsigned char *)f + parts[p].offset + i,
				    parts[p].width);
	for (int i = 0; i < FEATURES; i++)
		for (int j = 0; j < i; j++)
			f->model.stats.xx[i][j] = f->model.stats.xx[j][i];
}

static unsigned
bit_length(uint32_t n)
{
	return n == 0 ? 0 : 32 - (unsigned)__builtin_clz(n);
}

/* Codes `n`, which has at most SLOT_BITS + 1 bits, in the exponential Golomb code of `order`. */
static uint32_t
code_golomb(struct coder *c, uint32_t n, unsigned order)
{
	uint32_t biased = n + (1u << order);
	unsigned len = order;

	while (!c->failed && code_bits(c, len + 1 == bit_length(biased), 1) == 0)
		c->failed |= ++len > SLOT_BITS + 1;
	return ((1u << len) | (uint32_t)code_bits(c, biased, len)) - (1u << order);
}

/* Codes the slots without their lowest `dropped` bits. Only reading changes them. */
static void
code_slots(struct coder *c, uint16_t *slots, size_t n, unsigned dropped)
{
	const uint32_t sign = 1u << (SLOT_BITS - 1), half = (1u << dropped) / 2;
	unsigned lengths = 0; /* MEAN_LENGTH_SLOTS times the mean length of a difference. */
	uint32_t last = 0;

	for (size_t i = 0; i < n && !c->failed; i++) {
		uint32_t slot = ((slots[i] & sign) | MIN((slots[i] & ~sign) + half, sign - 1)) >>
		    dropped;
		uint32_t zigzag = slot >= last ? 2 * (slot - last) : 2 * (last - slot) - 1;
		unsigned mean = lengths / MEAN_LENGTH_SLOTS;

		zigzag = code_golomb(c, zigzag, mean - (mean != 0));
		last = zigzag % 2 == 0 ? last + zigzag / 2 : last - (zigzag + 1) / 2;
		c->failed |= last >> (SLOT_BITS - dropped) != 0;
		lengths = lengths + bit_length(zigzag) -
		    (lengths + MEAN_LENGTH_SLOTS - 1) / MEAN_LENGTH_SLOTS;
		if (c->reads)
			slots[i] = (uint16_t)(last << dropped);
	}
}

static void
code_profiles(struct coder *c, struct load_profiles *p, unsigned dropped)
{
	dropped = (unsigned)code_bits(c, dropped, LENGTH_BITS);
	c->failed |= dropped > MANTISSA_BITS;
	if (c->failed)
		return;
	code_slots(c, p->daily, ARRAY_LEN(p->daily), dropped);
	code_slots(c, p->hourly, ARRAY_LEN(p->hourly), dropped);
	code_slots(c, p->error_daily, ARRAY_LEN(p->error_daily), dropped);
	code_slots(c, p->error_hourly, ARRAY_LEN(p->error_hourly), dropped);
}

/* Profiles that fit at no precision are as good as random, and are learned again. */
void
forecaster_encode(const struct forecaster *forecaster, struct buf *out)
{
	struct coder numbers = { .end = 8 * BYTES_MAX }, c;
	struct forecaster f = *forecaster;
	unsigned dropped = 0;

	if (f.control.step == 0)
		return;
	code_numbers(&numbers, &f);
	MUST(!numbers.failed);
	do {
		if (dropped > MANTISSA_BITS) {
			memset(&f.model.profiles, 0, sizeof(f.model.profiles));
			dropped = 0;
		}
		c = numbers;
		code_profiles(&c, &f.model.profiles, dropped++);
	} while (c.failed);
	jws_encode(str_from((const char *)c.bytes, (c.at + 7) / 8), out);
}

enum err
forecaster_decode(struct forecaster *f, struct str text)
{
	struct forecaster decoded = { 0 };
	struct coder c = { .reads = true };
	struct buf bytes = { 0 };

	if (text.len != 0 && text.len <= FORECAST_CHECKPOINT_MAX &&
	    jws_decode(text, &bytes) == OK && bytes.len != 0) {
		memcpy(c.bytes, bytes.data, bytes.len);
		c.end = 8 * bytes.len;
	}
	buf_fini(&bytes);
	code_numbers(&c, &decoded);
	code_profiles(&c, &decoded.model.profiles, 0);
	if (c.failed || c.end - c.at >= 8)
		return ERR_CORRUPT;
	*f = decoded;
	return OK;
}
