/* Attributes an agent's messages to its certificate, whatever they claim. */
#include "controller/agents/server_internal.h"

struct agent_peer
agent_peer_from(const struct pki_identity *identity)
{
	struct agent_peer peer = { .authenticated = identity != NULL };

	if (identity != NULL) {
		memcpy(peer.agent, identity->name, sizeof(peer.agent));
		memcpy(peer.region, identity->region, sizeof(peer.region));
	}
	return peer;
}

enum err
agent_peer_check(const struct agent_peer *peer, struct value fields, struct diag *diag)
{
	struct wire_agent_identity claimed;

	wire_agent_identity_read(fields, &claimed);
	if (!peer->authenticated ||
	    (str_eq_c(claimed.agent, peer->agent) &&
		(claimed.region.p == NULL || str_eq_c(claimed.region, peer->region))))
		return OK;
	return err_set(diag, ERR_DENIED,
	    "the message claims to be from agent " STR_FMT "%s" STR_FMT
	    ", but the certificate is for agent/%s/%s",
	    STR_ARG(claimed.agent), claimed.region.len == 0 ? "" : " in ", STR_ARG(claimed.region),
	    peer->region, peer->agent);
}
