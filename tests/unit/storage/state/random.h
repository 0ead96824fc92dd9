/* Generator of random entries over few objects, so that commands often conflict. */
#pragma once

#include "common.h"

static const char *const random_regions[] = { "eu", "us", "*" };
static const char *const random_scopes[] = { "eu", "us", "*", "eu/p" };

static inline const char *
random_key(struct fixture *f, struct rng *rng, bool circuit)
{
	return arena_printf(f->arena, "%s/p/%s/%c", random_regions[rng_below(rng, 2)],
	    circuit ? "circuit" : "deployment", (char)('a' + rng_below(rng, 3)));
}

/* Returns a decision that is usually current and sometimes stale. */
static inline struct value
random_row(struct fixture *f, struct rng *rng)
{
	bool circuit = rng_below(rng, 3) == 0;
	const char *key = random_key(f, rng, circuit);
	struct value row = row_of(f, circuit ? STATE_TABLE_CIRCUIT : STATE_TABLE_TARGET, key);
	struct value result;

	result = json(f,
	    "{\"kind\":\"%s\",\"key\":\"%s\",\"revision\":%llu,"
	    "\"version\":1,\"tick\":%lld,"
	    "\"memory_only\":%s,\"override_expired\":%s,\"reason\":\"r\",\"memory\":[%d]}",
	    circuit ? "circuit" : "target", key,
	    (unsigned long long)(wire_u64_or(row, "revision", 0) - (rng_below(rng, 6) == 0)) &
		INT64_MAX,
	    (long long)(f->now + (int64_t)rng_below(rng, 3) - 1),
	    rng_below(rng, 4) == 0 ? "true" : "false", rng_below(rng, 4) == 0 ? "true" : "false",
	    (int)rng_below(rng, 100));
	result = with_layers(f, result);
	if (circuit)
		return value_object_with(f->arena, result, value_string(STR("circuit")),
		    json(f, "{\"state\":\"%s\",\"opens\":%d}",
			rng_below(rng, 2) ? "open" : "half_open", (int)rng_below(rng, 5)));
	return value_object_with(f->arena, result, value_string(STR("desired")),
	    value_int((int64_t)rng_below(rng, 12)));
}

static inline struct str
random_decide(struct fixture *f, struct rng *rng)
{
	struct value items[4];
	size_t n = 1 + rng_below(rng, ARRAY_LEN(items));

	for (size_t i = 0; i < n; i++)
		items[i] = random_row(f, rng);
	return command(f, STATE_DECIDE,
	    OBJECT(f->arena,
		{ "rows", value_array(arena_memdup(f->arena, items, n * sizeof(items[0])), n) }),
	    STR(""), "", 0);
}

/* Uses one of six small bundles. */
static inline void
random_bundle(struct rng *rng, char bytes[10], char hex[SHA256_HEX_SIZE])
{
	memset(bytes, (char)('a' + rng_below(rng, 6)), 10);
	sha256_hex(bytes, 10, hex);
}

static inline const char *
random_path(struct rng *rng)
{
	static const char *const paths[] = { "a", "a/b", "b", "c/d", "c" };

	return paths[rng_below(rng, ARRAY_LEN(paths))];
}

static inline struct value
random_document(struct fixture *f, struct rng *rng, enum state_command_kind kind,
    const char *region, const char *hex)
{
	const char *more = "";

	if (kind == STATE_PUT_DATA)
		more = arena_printf(f->arena, ",\"sha256\":\"%s\",\"size\":10%s", hex,
		    rng_below(rng, 2) ? "" : ",\"source_revision\":3");
	else if (kind == STATE_SET_DATA_SOURCE)
		more = ",\"url\":\"http://a/\",\"every_ns\":5000000000";
	else if (kind == STATE_RECORD_DATA_ERROR)
		more = arena_printf(f->arena, ",\"source_revision\":%d,\"error\":\"e\"",
		    (int)rng_below(rng, 20));
	else if (kind == STATE_APPROVE_DATA)
		more = ",\"note\":\"n\"";
	if ((kind == STATE_PUT_DATA || kind == STATE_DELETE_DATA) && rng_below(rng, 4) != 0)
		more = arena_printf(f->arena, "%s,\"review\":{%s}", more,
		    rng_below(rng, 2) ? "" : "\"held\":\"h\"");
	return json(f, "{\"region\":\"%s\",\"path\":\"%s\"%s}", region, random_path(rng), more);
}

static inline struct value
random_pull(struct fixture *f, struct rng *rng, enum state_command_kind kind, const char *region)
{
	if (kind == STATE_SET_BUNDLE_SOURCE)
		return json(f,
		    "{\"region\":\"%s\",\"url\":\"http://a/\","
		    "\"every_ns\":5000000000}",
		    region);
	if (kind == STATE_DELETE_BUNDLE_SOURCE)
		return json(f, "{\"region\":\"%s\"}", region);
	return json(f, "{\"region\":\"%s\",\"source_revision\":%llu,\"error\":\"e\"}", region,
	    (unsigned long long)wire_u64_or(wire_get(row_of(f, STATE_TABLE_PULL, region), "source"),
		"revision", rng_below(rng, 9)));
}

static inline struct value
random_rollout(struct fixture *f, struct rng *rng, enum state_command_kind kind, const char *region)
{
	static const char *const phases[] = { "in_progress", "waiting", "stopped" };
	struct value active = row_of(f, STATE_TABLE_ACTIVE, region);
	struct value rollout = wire_get(active, "rollout");
	struct row_rollout row;
	size_t to = rng_below(rng, 3);

	row_rollout_read(rollout, &row);
	if (kind == STATE_SET_REGION)
		return json(f, "{\"region\":\"%s\",\"mode\":\"%s\"}",
		    random_regions[rng_below(rng, 3)],
		    (const char *[]){ "on", "off", "bundle" }[to]);
	if (kind == STATE_APPROVE_ROLLOUT || kind == STATE_PROMOTE_ROLLOUT)
		return json(f, "{\"region\":\"%s\",\"note\":\"n\"}", region);
	if (kind == STATE_RECORD_VERDICT)
		return json(f,
		    "{\"region\":\"%s\",\"to\":\"%s\",\"text\":\"t\","
		    "\"activation\":%llu,\"step\":\"%s\",\"verdict\":\"%s\"}",
		    region, phases[to], (unsigned long long)row.activation,
		    row_enum_name(ROW_ENUM_step, (int)row.step),
		    row_enum_name(ROW_ENUM_verdict, ROW_VERDICT_PASSED + (int)to));
	if (kind == STATE_START_ROLLOUT)
		return json(f,
		    "{\"region\":\"%s\",\"version\":%d,"
		    "\"rules\":{\"shadow\":\"%ds\",\"canary_percent\":50}%s}",
		    region, 1 + (int)rng_below(rng, 5), (int)rng_below(rng, 2),
		    to == 0 ? "" : ",\"staging\":{}");
	if (kind != STATE_RECORD_COMPARISON)
		return json(f, "{\"region\":\"%s\",\"note\":\"n\"%s}", region,
		    kind == STATE_RESUME_ROLLOUT && to != 0 ? ",\"next\":true" : "");
	return json(f,
	    "{\"region\":\"%s\",\"activation\":%llu,\"step\":"
	    "\"shadow\",\"comparison\":{\"seconds\":%d}}",
	    region, (unsigned long long)wire_u64_or(rollout, "activation", 1),
	    (int)rng_below(rng, 99));
}

static inline struct value
random_pin(struct fixture *f, struct rng *rng, const char *target)
{
	if (rng_below(rng, 2))
		return json(f, "{\"key\":\"%s\",\"for_ns\":%d000000000}", target,
		    1 + (int)rng_below(rng, 9));
	return json(f, "{\"key\":\"%s\",\"replicas\":%d}", target, (int)rng_below(rng, 12));
}

static inline struct value
random_target(struct fixture *f, struct rng *rng, enum state_command_kind kind, const char *target)
{
	int min = (int)rng_below(rng, 4), max = min + (int)rng_below(rng, 9);

	if (kind == STATE_OVERRIDE_TARGET)
		return random_pin(f, rng, target);
	return json(f, "{\"key\":\"%s\",\"spec\":{\"min\":%d,\"max\":%d%s}}", target, min, max,
	    rng_below(rng, 3) ? ",\"actuator\":{\"labels\":{\"role\":\"x\"}}" : "");
}

static inline struct value
random_agent(struct fixture *f, struct rng *rng)
{
	return json(f,
	    "{\"agent\":\"a%d\",\"region\":\"%s\","
	    "\"labels\":{\"role\":\"x\"},\"actuates\":[\"*\"]}",
	    (int)rng_below(rng, 4), random_regions[rng_below(rng, 2)]);
}

/* Uses the target's lease token, or sometimes a wrong one. */
static inline struct value
random_lease(struct fixture *f, struct rng *rng, enum state_command_kind kind, const char *target)
{
	struct value row = row_of(f, STATE_TABLE_TARGET, target);
	uint64_t token = wire_u64_or(wire_get(row, "lease"), "token", 0);

	token += rng_below(rng, 6) == 0;
	if (kind == STATE_GRANT_LEASE)
		return json(f,
		    "{\"key\":\"%s\",\"agent\":\"a%d\","
		    "\"token\":%llu,\"hold_ms\":1000}",
		    target, (int)rng_below(rng, 4), (unsigned long long)token);
	return json(f,
	    "{\"key\":\"%s\",\"token\":%llu,\"revision\":%llu,"
	    "\"desired\":3}",
	    target, (unsigned long long)token,
	    (unsigned long long)wire_u64_or(row, "revision", 0) & INT64_MAX);
}

static inline struct value
of_circuit(struct fixture *f, enum state_command_kind kind, const char *circuit)
{
	return json(f, "{\"key\":\"%s\"%s}", circuit,
	    kind == STATE_PUT_CIRCUIT	       ? ",\"spec\":{\"service\":\"s\"}" :
		kind == STATE_OVERRIDE_CIRCUIT ? ",\"state\":\"open\",\"for_ns\":9000000000" :
						 "");
}

static inline struct value
random_sign_key(struct fixture *f, struct rng *rng, enum state_command_kind kind,
    const char *region)
{
	return json(f, "{\"region\":\"%s\",\"name\":\"k%d\"%s}", region, (int)rng_below(rng, 3),
	    kind == STATE_ADD_SIGNING_KEY ? ",\"alg\":"
					    "\"ES256\",\"pem\":\"-----BEGIN PUBLIC KEY-----\"" :
					    "");
}

/* Grants a role to one of two users, or revokes all of a user's roles. */
static inline struct value
random_role(struct fixture *f, struct rng *rng, enum state_command_kind kind, const char *region)
{
	const char *who = rng_below(rng, 2) ? "ann" : "root@1";

	if (kind == STATE_REVOKE_ROLE && rng_below(rng, 2))
		return json(f, "{\"principal\":\"%s\"}", who);
	return json(f, "{\"principal\":\"%s\",\"region\":\"%s\"%s}", who, region,
	    kind == STATE_GRANT_ROLE ? ",\"role\":\"viewer\"" : "");
}

static inline struct value
random_activation(struct fixture *f, struct rng *rng, enum state_command_kind kind,
    const char *region)
{
	if (kind == STATE_ROLLBACK_BUNDLE)
		return json(f, "{\"region\":\"%s\"}", region);
	return json(f, "{\"region\":\"%s\",\"version\":%d}", region, 1 + (int)rng_below(rng, 5));
}

static inline struct value
random_removal(struct fixture *f, struct rng *rng, enum state_command_kind kind)
{
	const char *region = kind == STATE_DELETE_BUNDLE ?
	    random_scopes[rng_below(rng, ARRAY_LEN(random_scopes))] :
	    random_regions[rng_below(rng, 2)];

	if (kind == STATE_DELETE_AGENT)
		return json(f, "{\"agent\":\"a%d\"}", (int)rng_below(rng, 4));
	return json(f, "{\"region\":\"%s\"%s}", region,
	    kind == STATE_DELETE_BUNDLE && rng_below(rng, 2) ? ",\"version\":2" : "");
}

/* Creates or uses join tokens, sometimes with the wrong key. */
static inline struct value
random_token(struct fixture *f, struct rng *rng, enum state_command_kind kind)
{
	int n = (int)rng_below(rng, 4), key = (int)rng_below(rng, 2);

	if (kind == STATE_CREATE_JOIN_TOKEN)
		return json(f,
		    "{\"agent\":\"a%d\",\"region\":\"eu\","
		    "\"proof\":\"%064d\",\"for_ns\":9000000000}",
		    n, n);
	return json(f,
	    "{\"agent\":\"a%d\",\"region\":\"eu\",\"proof\":"
	    "\"%064d\",\"used\":\"%064d\"}",
	    n, n, key);
}

static inline struct value
random_other(struct fixture *f, struct rng *rng, enum state_command_kind kind, const char *region)
{
	if (kind == STATE_REVOKE_CERTIFICATE || kind == STATE_DELETE_REVOCATION)
		return json(f, "{\"key\":\"%s\"}", rng_below(rng, 2) ? "member/2" : "agent/eu/a1");
	if (kind == STATE_ADD_RECEIVER || kind == STATE_DELETE_RECEIVER)
		return json(f, "{\"region\":\"%s\",\"name\":\"r\"%s}",
		    random_regions[rng_below(rng, 3)],
		    kind == STATE_ADD_RECEIVER ? ",\"webhook\":\"u\",\"format\":\"json\"" : "");
	if (kind == STATE_RECORD_DELIVERY)
		return json(f,
		    "{\"region\":\"*\",\"name\":\"r\",\"created\":%llu,"
		    "\"delivery\":{},\"incidents\":[{\"number\":1%s}]}",
		    (unsigned long long)wire_u64_or(row_of(f, STATE_TABLE_RECEIVER, "*/r"),
			"created", 0),
		    rng_below(rng, 2) ? ",\"problem\":{}" : "");
	if (kind == STATE_RECOVER_CLUSTER)
		return json(f, "{\"member\":1}");
	if (kind == STATE_RAISE_FORMAT)
		return json(f, "{\"format\":%u}", program_format());
	if (kind == STATE_RECORD_EVENT)
		return json(f, "{\"event\":\"e\"}");
	if (kind == STATE_RESTORE_BACKUP) /* placeholder; random_entry() handles restores */
		return json(f, "{\"sha256\":\"%064d\",\"size\":9}", 7);
	if (kind == STATE_GRANT_ROLE || kind == STATE_REVOKE_ROLE)
		return random_role(f, rng, kind, region);
	if (kind == STATE_ADD_SIGNING_KEY || kind == STATE_DELETE_SIGNING_KEY)
		return random_sign_key(f, rng, kind, region);
	if (kind == STATE_CREATE_JOIN_TOKEN || kind == STATE_USE_JOIN_TOKEN)
		return random_token(f, rng, kind);
	return json(f, "{\"to\":%lld,\"by_ns\":%d000000000}", (long long)f->now,
	    1 + (int)rng_below(rng, 9));
}

static inline void
random_client(struct rng *rng, char client[2])
{
	if (rng_below(rng, 3) == 0)
		client[0] = (char)('a' + rng_below(rng, 3));
}

/* Returns `args` with some of the optional arguments that format 2 has added. */
static inline struct value
with_additions(struct fixture *f, struct rng *rng, enum state_command_kind kind, struct value args)
{
	static const char first[] = "{\"by\":\"r\",\"digest\":\"1\"}";
	static const char second[] = "{\"by\":\"r\",\"digest\":\"2\"}";
	static const struct {
		enum state_command_kind kind;
		const char *name, *value;
	} additions[] = {
		{ STATE_PUSH_BUNDLE, "unchanged", "true" },
		{ STATE_PUSH_BUNDLE, "duplicates", "[1,2]" },
		{ STATE_PUSH_BUNDLE, "applied", first },
		{ STATE_DELETE_BUNDLE, "applied", "{}" },
		{ STATE_PUT_DATA, "applied", first },
		{ STATE_DELETE_DATA, "applied", "{}" },
		{ STATE_PUT_TARGET, "applied", first },
		{ STATE_PUT_TARGET, "parked", "true" },
		{ STATE_OVERRIDE_TARGET, "parked", "true" },
		{ STATE_RELEASE_TARGET, "parked", "true" },
		{ STATE_PUT_CIRCUIT, "applied", first },
		{ STATE_PUT_CIRCUIT, "applied", second },
	};

	for (size_t i = 0; i < ARRAY_LEN(additions); i++) {
		if (additions[i].kind == kind && rng_below(rng, 3) == 0)
			args = value_object_with(f->arena, args, value_string_c(additions[i].name),
			    json(f, "%s", additions[i].value));
	}
	return args;
}

/* clang-format off */
static inline struct str
random_command(struct fixture *f, struct rng *rng)
{
	const char *region = random_scopes[rng_below(rng, ARRAY_LEN(random_scopes))];
	const char *target = random_key(f, rng, false);
	const char *circuit = random_key(f, rng, true);
	char bytes[10], hex[SHA256_HEX_SIZE], client[2] = { 0 };
	enum state_command_kind kind = (enum state_command_kind)rng_below(rng,
	    STATE__COMMAND_COUNT);
	struct str body = STR("");
	struct value args = VALUE_UNDEF;

	random_bundle(rng, bytes, hex);
	random_client(rng, client);
	switch (kind) {
	case STATE_PUT_CHUNK:
		body = str_from(arena_memdup(f->arena, bytes, 10), 10);
		args = json(f, "{\"sha256\":\"%s\",\"chunk\":0}", hex);
		break;
	case STATE_PUSH_BUNDLE:
		args = json(f, "{\"region\":\"%s\",\"sha256\":\"%s\","
		    "\"size\":10,\"activate\":%s}", region, hex,
		    rng_below(rng, 2) ? "true" : "false");
		break;
	case STATE_ACTIVATE_BUNDLE:
	case STATE_ROLLBACK_BUNDLE:
		args = random_activation(f, rng, kind, region);
		break;
	case STATE_PUT_TARGET:
	case STATE_OVERRIDE_TARGET:
		args = random_target(f, rng, kind, target);
		break;
	case STATE_RELEASE_TARGET: case STATE_DELETE_TARGET:
		args = json(f, "{\"key\":\"%s\"}", target);
		break;
	case STATE_PUT_CIRCUIT: case STATE_DELETE_CIRCUIT:
	case STATE_RELEASE_CIRCUIT: case STATE_OVERRIDE_CIRCUIT:
		args = of_circuit(f, kind, circuit);
		break;
	case STATE_PUT_DATA: case STATE_DELETE_DATA:
	case STATE_ROLLBACK_DATA: case STATE_APPROVE_DATA: case STATE_REJECT_DATA:
	case STATE_SET_DATA_SOURCE:
	case STATE_RECORD_DATA_ERROR:
		args = random_document(f, rng, kind, region, hex);
		break;
	case STATE_SET_BUNDLE_SOURCE: case STATE_DELETE_BUNDLE_SOURCE:
	case STATE_RECORD_BUNDLE_ERROR:
		args = random_pull(f, rng, kind, region);
		break;
	case STATE_START_ROLLOUT: case STATE_RECORD_VERDICT: case STATE_RECORD_COMPARISON:
	case STATE_PAUSE_ROLLOUT: case STATE_RESUME_ROLLOUT: case STATE_ABORT_ROLLOUT:
	case STATE_APPROVE_ROLLOUT: case STATE_PROMOTE_ROLLOUT: case STATE_SET_REGION:
		args = random_rollout(f, rng, kind, region);
		break;
	case STATE_DECIDE:
		return random_decide(f, rng);
	case STATE_REGISTER_AGENT:
		args = random_agent(f, rng);
		break;
	case STATE_GRANT_LEASE: case STATE_RECORD_ACTUATION:
		args = random_lease(f, rng, kind, target);
		break;
	case STATE_DELETE_AGENT: case STATE_DELETE_REGION:
	case STATE_DELETE_BUNDLE:
		args = random_removal(f, rng, kind);
		break;
	default:
		args = random_other(f, rng, kind, region);
		break;
	}
	args = with_additions(f, rng, kind, args);
	return command(f, kind, args, body, client, rng_below(rng, 20));
}
/* clang-format on */

/* Adds a restore of the current state to an entry. */
static inline void
random_restore(struct fixture *f, struct str commands[2])
{
	char hex[SHA256_HEX_SIZE];
	struct state_backup made;
	struct str file = backup_of(f, &made);

	assert_true(file.len <= STATE_CHUNK_SIZE);
	if (verify_backup(f, file) != OK)
		fail_msg("%s", f->diag.text);
	sha256_hex(file.p, file.len, hex);
	commands[0] = command(f, STATE_PUT_CHUNK,
	    json(f, "{\"sha256\":\"" STATE_RESTORE_BLOB "\",\"chunk\":0}"), file, "", 0);
	commands[1] = command(f, STATE_RESTORE_BACKUP,
	    json(f, "{\"sha256\":\"%s\",\"size\":%zu}", hex, file.len), STR(""), "", 0);
}

/* Builds an entry of 1 to 5 commands for the fixture's next index. */
static inline struct str
random_entry(struct fixture *f, struct rng *rng)
{
	struct str commands[5];
	size_t n = 1 + rng_below(rng, ARRAY_LEN(commands)), at = 0;

	for (size_t i = 0; i < n; i++)
		commands[i] = random_command(f, rng);
	if (n > 2 && rng_below(rng, 20) == 0)
		at = rng_below(rng, n - 1);
	if (at != 0)
		random_restore(f, &commands[at]);
	return entry(f, commands, n);
}
