/* Fuzzes backup verification. The input is used as a whole file, and as the
 * rows of a file with a valid header and digest, so that the row parser is
 * reached. It is also verified as an exported audit record, and as the arguments
 * of each state machine command. */
#include "storage/state/state.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
encode_commands(struct value args)
{
	for (int kind = 0; args.tag == VALUE_OBJECT && kind < STATE__COMMAND_COUNT; kind++) {
		const struct state_command command = { .kind = (enum state_command_kind)kind,
			.args = args };
		struct buf bytes = { 0 };
		struct diag diag = { 0 };

		(void)state_command_encode(&command, &bytes, &diag);
		buf_fini(&bytes);
	}
}

static void
verify_audit_record(struct str text)
{
	struct arena *arena = arena_new();
	struct state_audit_chain chain = { 0 };
	struct diag diag = { 0 };
	struct value record;

	if (value_from_json(arena, text, NULL, &record, &diag) == OK) {
		(void)state_audit_chain_add(&chain, record, &diag);
		encode_commands(record);
	}
	arena_free(arena);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	unsigned char digest[SHA256_SIZE];
	const struct wire_backup header = {
		.cluster = STR("c0ffee"), .program = STR("fuzz"), .timeline = 1, .revision = 1
	};
	struct format_addition need = { 0 };
	struct buf file = { 0 };
	struct diag diag = { 0 };

	(void)state_verify_backup(str_from((const char *)data, size), &need, &diag);
	verify_audit_record(str_from((const char *)data, size));
	wire_backup_begin(&header, &file);
	buf_add(&file, data, size);
	sha256_bytes(file.data, file.len, digest);
	buf_add(&file, digest, sizeof(digest));
	(void)state_verify_backup(buf_str(&file), &need, &diag);
	buf_fini(&file);
	return 0;
}
