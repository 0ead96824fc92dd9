/* The identities of node agents, which enroll with a Kubernetes service account token.
 *
 * The agent on the node worker-1 has the ID k8s.node.worker-1. The prefix is reserved: no join
 * token and no certificate from the CLI can have it. A node's name therefore cannot collide with
 * another agent's ID, and the ID alone shows that an agent has a node agent's lesser rights. */
#pragma once

#include "net/pki/pki.h"

#define NODE_AGENT_PREFIX "k8s.node."

/* The audience of the tokens with which node agents enroll. */
#define NODE_AGENT_AUDIENCE "regent-enrollment"

/* The Content-Type that distinguishes their requests from those with a join token. */
#define NODE_AGENT_REQUEST_TYPE "application/x-pem-file"

/* The text of a deny list entry whose node agent may enroll again. */
#define NODE_AGENT_READMITTED "earlier certificates only: the node may enroll again"

/* Returns true if the agent ID has the reserved prefix. */
bool node_identity_is_reserved(struct str agent);

/* Returns ERR_INVAL, with an explanation, if the agent ID has the reserved prefix. */
[[nodiscard]] enum err node_identity_refuse(struct str agent, struct diag *diag);

/* Writes the ID of a node's agent. Different nodes get different IDs. Returns false if `node`
 * cannot be the name of a Kubernetes node. */
bool node_identity_from_node(struct str node, char out[NAME_ID_BYTES + 1]);

/* Returns the last 32 bits of the serial number of each certificate of a node agent. They show
 * which agent a revoked certificate belonged to, without a record of issued certificates. */
uint32_t node_identity_serial_tag(const char *region, const char *agent);

/* Returns true if `text` is the subject serial/HEX of one of this agent's certificates. */
bool node_identity_owns_serial(const char *region, const char *agent, struct str text);

struct node_certificate {
	const char *region, *agent;
	const char *const *hosts; /* The names under which applications reach the agent. */
	size_t n_hosts;
	int64_t issued_ns; /* The time that the deny list compares. A renewal ignores it. */
};

/* Signs the CSR of a node agent. It works and fails like pki_issue_agent(). */
[[nodiscard]] enum err pki_issue_node_agent(const struct pki *pki,
    const struct node_certificate *node, struct str request, int64_t valid_ns,
    const struct pki_identity *renewed, struct buf *certificate, struct diag *diag);
