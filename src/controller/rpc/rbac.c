/* Authentication and role-based access control (RBAC), with roles per region.
 *
 * On the Unix socket, peer credentials identify a local user, named with the
 * member ID as in "root@1". Over TLS, the certificate gives the name, as in
 * "ann". Certificate names cannot contain '@', so the two kinds cannot collide.
 *
 * The role is checked on the member that runs the command, so writes are
 * authorized on the leader. Root and regentd's own user bypass RBAC on the Unix
 * socket, so that no grant or revocation can lock out every admin. */
#include "controller/rpc/rbac.h"

#include <inttypes.h>
#include <pwd.h>
#include <stdio.h>
#include <unistd.h>

enum { USER_BYTES = 4096 }; /* buffer size for getpwuid_r() */

static void
format_user_name(const struct runtime *rt, uid_t uid, char ret[PRINCIPAL_NAME_MAX])
{
	char bytes[USER_BYTES];
	struct passwd entry, *found = NULL;

	if (getpwuid_r(uid, &entry, bytes, sizeof(bytes), &found) == 0 &&
	    found != NULL && strlen(found->pw_name) <= NAME_ID_BYTES &&
	    name_is_valid(NAME_TEXT, str_from_c(found->pw_name)))
		IGNORE_RESULT(snprintf(ret, PRINCIPAL_NAME_MAX, "%s@%" PRIu64,
		    found->pw_name, rt->config->id));
	else
		IGNORE_RESULT(snprintf(ret, PRINCIPAL_NAME_MAX, "%u@%" PRIu64,
		    (unsigned)uid, rt->config->id));
}

static void
principal_from_uid(const struct runtime *rt, uid_t uid,
    struct rpc_principal *ret)
{
	format_user_name(rt, uid, ret->name);
	ret->owner = uid == 0 || uid == geteuid();
}

bool
principal_from_http(const struct runtime *rt, const struct http_principal *client,
    struct rpc_principal *ret)
{
	*ret = (struct rpc_principal){ .owner = false };
	if (client->local)
		principal_from_uid(rt, client->uid, ret);
	else if (client->certified && client->identity.kind == PKI_OPERATOR)
		IGNORE_RESULT(snprintf(ret->name, sizeof(ret->name), "%s",
		    client->identity.name));
	return ret->name[0] != '\0';
}

enum err
principal_from_stream(const struct runtime *rt, const struct net_stream *stream,
    struct rpc_principal *ret, struct diag *diag)
{
	const struct pki_identity *identity = net_stream_identity(stream);
	uid_t uid;
	gid_t gid;
	pid_t pid;

	*ret = (struct rpc_principal){ .name = "?" };
	if (identity != NULL) {
		if (identity->kind != PKI_OPERATOR)
			return err_set(diag, ERR_DENIED, "the certificate is "
			    "not an operator certificate");
		IGNORE_RESULT(snprintf(ret->name, sizeof(ret->name), "%s",
		    identity->name));
		return OK;
	}
	if (net_stream_credentials(stream, &uid, &gid, &pid) != OK)
		return err_set(diag, ERR_DENIED, "cannot read the peer "
		    "credentials of the socket");
	principal_from_uid(rt, uid, ret);
	return OK;
}

/* Roles */

static struct str
region_from_object_key(struct str key)
{
	const char *slash = key.len == 0 ? NULL : memchr(key.p, '/', key.len);

	return slash == NULL ? STR("") : str_from(key.p,
	    (size_t)(slash - key.p));
}

/* Returns the region in which the role is required: "*" for all, "" for any. */
static struct str
required_region(const struct request *request)
{
	struct str region = STR("");

	switch (request->command->scope) {
	case SCOPE_ANY_REGION:
		return region;
	case SCOPE_ALL_REGIONS:
		break;
	case SCOPE_KEY:
		region = region_from_object_key(request->routing.key);
		break;
	case SCOPE_REGION:
		region = request->routing.region;
		break;
	/* `region` takes precedence; the handler filters by both */
	case SCOPE_REGION_OR_TARGET:
		region = request->routing.region;
		if (region.len == 0)
			region = region_from_object_key(request->routing.target);
		break;
	}
	return region.len == 0 ? STR("*") : region;
}

static enum err
lookup_role(const struct replica *replica, struct str name, struct str region,
    int *ret, struct diag *diag)
{
	struct state_view *view;
	enum err e = replica_open_view(replica, &view, diag);

	if (e != OK)
		return e;
	e = state_get_role(view, name, region, ret, diag);
	state_view_close(view);
	return e;
}

static const char *
describe_region(struct arena *arena, struct str region)
{
	return region.len == 0 ? "any region" : str_eq_c(region, "*") ?
	    "all regions" : arena_printf(arena, "region " STR_FMT,
	    STR_ARG(region));
}

enum err
rbac_authorize(struct request *request, struct diag *diag)
{
	const struct rpc_command *command = request->command;
	struct str region = required_region(request);
	int role = STATE_NO_ROLE;
	enum err e;

	if (!request->rbac_enforced)
		return OK;
	e = lookup_role(request->replica, request->principal, region, &role, diag);
	if (e != OK || role >= (int)command->role)
		return e;
	return err_set(diag, ERR_DENIED,
	    "%s requires the role %s in %s; " STR_FMT " %s%s there", command->name,
	    row_enum_name(ROW_ENUM_role, (int)command->role),
	    describe_region(request->arena, region), STR_ARG(request->principal),
	    role == STATE_NO_ROLE ? "has no role" : "is ",
	    role == STATE_NO_ROLE ? "" : row_enum_name(ROW_ENUM_role, role));
}

bool
rbac_row_is_visible(const struct request *request, struct value row)
{
	int role = STATE_NO_ROLE;
	struct row_object_ref ref;
	struct str region;

	if (!request->rbac_enforced)
		return true;
	row_object_ref_read(row, &ref);
	region = ref.key.len != 0 ? region_from_object_key(ref.key) : ref.region;
	return lookup_role(request->replica, request->principal, region.len == 0 ?
	    STR("*") : region, &role, NULL) == OK && role != STATE_NO_ROLE;
}

struct value
rbac_filter_rows(struct request *request, struct value rows)
{
	struct value *visible;
	size_t n = 0;

	if (!request->rbac_enforced)
		return rows;
	visible = arena_array(request->arena, rows.len, sizeof(*visible));
	for (uint32_t i = 0; i < rows.len; i++)
		if (rbac_row_is_visible(request, rows.items[i]))
			visible[n++] = rows.items[i];
	return value_array(visible, n);
}

const char *
rbac_highest_role(const struct replica *replica,
    const struct rpc_principal *principal)
{
	int role = STATE_NO_ROLE;
	struct diag diag = { 0 };

	if (principal->owner)
		return row_enum_name(ROW_ENUM_role, ROW_ADMIN);
	if (lookup_role(replica, str_from_c(principal->name), STR(""), &role,
		&diag) != OK)
		log_error("cannot read roles: user=%s error=%s",
		    principal->name, diag.text);
	return role == STATE_NO_ROLE ? NULL : row_enum_name(ROW_ENUM_role, role);
}
