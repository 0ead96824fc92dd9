/* Derives the ID of a node agent, and the tag in its serial numbers, from its node's name. */
#include "net/pki/node_identity.h"

#include <inttypes.h>
#include <stdio.h>

#include "net/pki/internal.h"

enum {
	NODE_BYTES = NAME_ID_BYTES - (sizeof(NODE_AGENT_PREFIX) - 1),
	/* Finding another name with a given node's ID takes 2^96 attempts. */
	DIGEST_DIGITS = 24,
};

bool
node_identity_is_reserved(struct str agent)
{
	return str_starts_with(agent, STR(NODE_AGENT_PREFIX));
}

enum err
node_identity_refuse(struct str agent, struct diag *diag)
{
	if (!node_identity_is_reserved(agent))
		return OK;
	return err_set(diag, ERR_INVAL,
	    "the agent ID " STR_FMT " is reserved: only node agents, which enroll with a service "
	    "account token, have IDs that begin with " NODE_AGENT_PREFIX,
	    STR_ARG(agent));
}

/* A name that does not fit is cut, and followed by an underscore and its digest. Kubernetes allows
 * no underscore in a node's name, so no short name yields the same ID. */
bool
node_identity_from_node(struct str node, char out[NAME_ID_BYTES + 1])
{
	char digest[SHA256_HEX_SIZE];

	if (!pki_is_domain_name(node) || memchr(node.p, '_', node.len) != NULL)
		return false;
	sha256_hex(node.p, node.len, digest);
	if (node.len <= NODE_BYTES)
		snprintf(out, NAME_ID_BYTES + 1, NODE_AGENT_PREFIX STR_FMT, STR_ARG(node));
	else
		snprintf(out, NAME_ID_BYTES + 1, NODE_AGENT_PREFIX "%.*s_%.*s",
		    NODE_BYTES - 1 - DIGEST_DIGITS, node.p, DIGEST_DIGITS, digest);
	return true;
}

uint32_t
node_identity_serial_tag(const char *region, const char *agent)
{
	unsigned char digest[SHA256_SIZE];
	struct buf name = { 0 };

	buf_printf(&name, "%s/%s", region, agent);
	sha256_bytes(name.data, name.len, digest);
	buf_fini(&name);
	return bytes_get_u32(digest);
}

bool
node_identity_owns_serial(const char *region, const char *agent, struct str text)
{
	char tag[2 * sizeof(uint32_t) + 1];

	if (!str_starts_with(text, STR("serial/")))
		return false;
	snprintf(tag, sizeof(tag), "%08" PRIx32, node_identity_serial_tag(region, agent));
	return str_ends_with(text, str_from_c(tag));
}
