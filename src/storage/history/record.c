/* Binary encoding of history records and checksummed batches. Numbers are
 * big-endian.
 *
 *   batch:  "RGHZ" | length (4) | SHA-256 prefix (8) | zstd frame of records
 *   record: length (4) | kind (1) | number, timeline, revision, time (8 each) |
 *           position (4) | key | bundles | document lists | body
 *   string: length (4) | bytes
 *
 * A later version may append to a record.
 * A frame may refer to the last BATCH_PREFIX_BYTES of the segment's earlier records. */
#include "storage/history/internal.h"

enum { CHECKSUM_SIZE = 8 };
static const char batch_magic[4] = { 'R', 'G', 'H', 'Z' };

/* Decoder */

struct history_decoder
decoder_from_bytes(struct str bytes)
{
	return (struct history_decoder){ bytes.p, bytes.p + bytes.len, false };
}

struct str
decoder_bytes(struct history_decoder *reader, size_t n)
{
	struct str bytes = str_from(reader->p, n);

	if (reader->bad || n > (size_t)(reader->end - reader->p)) {
		reader->bad = true;
		return STR("");
	}
	reader->p += n;
	return bytes;
}

uint32_t
decoder_u32(struct history_decoder *reader)
{
	struct str bytes = decoder_bytes(reader, 4);

	return reader->bad ? 0 : bytes_get_u32((const unsigned char *)bytes.p);
}

uint64_t
decoder_u64(struct history_decoder *reader)
{
	struct str bytes = decoder_bytes(reader, 8);

	return reader->bad ? 0 : bytes_get_u64((const unsigned char *)bytes.p);
}

struct str
decoder_string(struct history_decoder *reader, size_t max)
{
	size_t len = decoder_u32(reader);

	reader->bad |= len > max;
	return decoder_bytes(reader, len);
}

void
text_put(struct str text, struct buf *out)
{
	buf_add_u32(out, (uint32_t)text.len);
	buf_add_str(out, text);
}

/* Records */

void
record_put(const struct history_record *record, struct buf *out)
{
	size_t begin = out->len;
	unsigned char size[8];

	buf_add_u32(out, 0);
	buf_add_byte(out, (char)record->kind);
	buf_add_u64(out, record->number);
	buf_add_u64(out, record->timeline);
	buf_add_u64(out, record->revision);
	buf_add_u64(out, (uint64_t)record->time_ns);
	buf_add_u32(out, record->position);
	text_put(record->key, out);
	text_put(record->bundles, out);
	text_put(record->document_lists, out);
	text_put(record->body, out);
	bytes_put_u64(size, out->len - begin - 4);
	memcpy(out->data + begin, size + 4, 4);
}

bool
history_record_decode(struct str *bytes, struct history_record *ret)
{
	struct history_decoder all = decoder_from_bytes(*bytes);
	size_t size = decoder_u32(&all);
	struct history_decoder rest = decoder_from_bytes(decoder_bytes(&all, size));
	struct str kind = decoder_bytes(&rest, 1);

	*ret = (struct history_record){ .number = decoder_u64(&rest) };
	ret->timeline = decoder_u64(&rest);
	ret->revision = decoder_u64(&rest);
	ret->time_ns = (int64_t)decoder_u64(&rest);
	ret->position = decoder_u32(&rest);
	ret->key = decoder_string(&rest, HISTORY_KEY_MAX);
	ret->bundles = decoder_string(&rest, HISTORY_DIGESTS_MAX * DIGEST_BYTES);
	ret->document_lists = decoder_string(&rest, HISTORY_DIGESTS_MAX * DIGEST_BYTES);
	ret->body = decoder_string(&rest, HISTORY_BODY_MAX);
	if (all.bad || rest.bad || (unsigned char)kind.p[0] >= HISTORY__COUNT || ret->number == 0)
		return false;
	ret->kind = (enum history_kind)kind.p[0];
	*bytes = str_from(all.p, (size_t)(all.end - all.p));
	return true;
}

/* Batches */

void
batch_put(struct str records, struct str previous, struct buf *out)
{
	unsigned char digest[SHA256_SIZE];
	struct buf frame = { 0 };

	history_compress_batch(records, previous, &frame);
	sha256_bytes(frame.data, frame.len, digest);
	buf_add(out, batch_magic, sizeof(batch_magic));
	buf_add_u32(out, (uint32_t)frame.len);
	buf_add(out, digest, CHECKSUM_SIZE);
	buf_add_str(out, buf_str(&frame));
	buf_fini(&frame);
}

bool
history_batch_decode(struct str *bytes, struct buf *out)
{
	struct history_decoder rest = decoder_from_bytes(*bytes);
	struct str magic = decoder_bytes(&rest, sizeof(batch_magic)), sum, records;
	size_t size = decoder_u32(&rest);
	unsigned char digest[SHA256_SIZE];

	sum = decoder_bytes(&rest, CHECKSUM_SIZE);
	records = decoder_bytes(&rest, size);
	if (rest.bad)
		return false;
	sha256_bytes(records.p, records.len, digest);
	if (memcmp(sum.p, digest, CHECKSUM_SIZE) != 0 ||
	    memcmp(magic.p, batch_magic, sizeof(batch_magic)) != 0 ||
	    !history_decompress_batch(records, out))
		return false;
	*bytes = str_from(rest.p, (size_t)(rest.end - rest.p));
	return true;
}
