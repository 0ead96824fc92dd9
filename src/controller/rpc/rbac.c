/* Who asks, and what that one may do.
 *
 * On the admin socket the kernel tells the user, who is named by the machine's
 * list of users and by the member: "root@1". On the operators' port a certificate
 * tells the name: "ann". No certificate's name has an '@', so nobody can pass for
 * the other.
 *
 * Each command needs a role in the region that it is about (admin_commands). It is
 * looked for where the command runs, so a change needs it at the leader. Root and
 * the controller's user, on the admin socket, may do everything, whatever was
 * granted or revoked: nobody can lock everyone out. */
#include "controller/rpc/rbac.h"

#include <inttypes.h>
#include <pwd.h>
#include <stdio.h>
#include <unistd.h>

enum { USER_BYTES = 4096 }; /* of an entry in the list of users */

static void
name_user(const struct runtime *rt, uid_t uid, char ret[PRINCIPAL_NAME_MAX])
{
	char bytes[USER_BYTES];
	struct passwd entry, *found = NULL;

	if (getpwuid_r(uid, &entry, bytes, sizeof(bytes), &found) == 0 &&
	    found != NULL && strlen(found->pw_name) <= NAME_ID_BYTES &&
	    name_is(NAME_TEXT, str_from_c(found->pw_name)))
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
	name_user(rt, uid, ret->name);
	ret->owner = uid == 0 || uid == geteuid();
}

bool
principal_from_http(const struct runtime *rt, const struct http_who *who,
    struct rpc_principal *ret)
{
	*ret = (struct rpc_principal){ .owner = false };
	if (who->local)
		principal_from_uid(rt, who->uid, ret);
	else if (who->certified && who->identity.kind == PKI_OPERATOR)
		IGNORE_RESULT(snprintf(ret->name, sizeof(ret->name), "%s",
		    who->identity.name));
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
			return err_set(diag, ERR_DENIED, "has the certificate "
			    "of a program, not of an operator");
		IGNORE_RESULT(snprintf(ret->name, sizeof(ret->name), "%s",
		    identity->name));
		return OK;
	}
	if (net_stream_credentials(stream, &uid, &gid, &pid) != OK)
		return err_set(diag, ERR_DENIED, "nobody knows who it is");
	principal_from_uid(rt, uid, ret);
	return OK;
}

/* -- roles ------------------------------------------------------------------------- */

static struct str
region_of_key(struct str key)
{
	const char *slash = key.len == 0 ? NULL : memchr(key.p, '/', key.len);

	return slash == NULL ? STR("") : str_from(key.p,
	    (size_t)(slash - key.p));
}

/* The region that the request is about: "*" = all, "" = any will do. */
static struct str
region_of(const struct request *request)
{
	struct str region = STR("");

	switch (request->command->scope) {
	case SCOPE_ANY_REGION:
		return region;
	case SCOPE_ALL_REGIONS:
		break;
	case SCOPE_KEY:
		region = region_of_key(request->routing.key);
		break;
	case SCOPE_REGION:
		region = request->routing.region;
		break;
	case SCOPE_REGION_OR_TARGET: /* of the region and of the object, if both */
		region = request->routing.region;
		if (region.len == 0)
			region = region_of_key(request->routing.target);
		break;
	}
	return region.len == 0 ? STR("*") : region;
}

static enum err
role_of(const struct replica *replica, struct str who, struct str region,
    int *ret, struct diag *diag)
{
	struct state_view *view;
	enum err e = replica_open_view(replica, &view, diag);

	if (e != OK)
		return e;
	e = state_may(view, who, region, ret, diag);
	state_view_close(view);
	return e;
}

static const char *
where(struct arena *arena, struct str region)
{
	return region.len == 0 ? "some region" : str_eq_c(region, "*") ?
	    "all regions" : arena_printf(arena, "region " STR_FMT,
	    STR_ARG(region));
}

enum err
rbac_authorize(struct request *request, struct diag *diag)
{
	const struct rpc_command *command = request->command;
	struct str region = region_of(request);
	int role = STATE_NOTHING;
	enum err e;

	if (!request->rbac_enforced)
		return OK;
	e = role_of(request->replica, request->principal, region, &role, diag);
	if (e != OK || role >= (int)command->role)
		return e;
	return err_set(diag, ERR_DENIED,
	    "%s needs the role %s in %s; " STR_FMT " %s%s there", command->name,
	    row_word(ROW_WORDS_role, (int)command->role),
	    where(request->arena, region), STR_ARG(request->principal),
	    role == STATE_NOTHING ? "has none" : "is ",
	    role == STATE_NOTHING ? "" : row_word(ROW_WORDS_role, role));
}

bool
rbac_row_is_visible(const struct request *request, struct value row)
{
	int role = STATE_NOTHING;
	struct row_object_ref named;
	struct str region;

	if (!request->rbac_enforced)
		return true;
	row_object_ref_read(row, &named);
	region = named.key.len != 0 ? region_of_key(named.key) : named.region;
	return role_of(request->replica, request->principal, region.len == 0 ?
	    STR("*") : region, &role, NULL) == OK && role != STATE_NOTHING;
}

struct value
rbac_filter_rows(struct request *request, struct value rows)
{
	struct value *seen;
	size_t n = 0;

	if (!request->rbac_enforced)
		return rows;
	seen = arena_array(request->arena, rows.len, sizeof(*seen));
	for (uint32_t i = 0; i < rows.len; i++)
		if (rbac_row_is_visible(request, rows.items[i]))
			seen[n++] = rows.items[i];
	return value_array(seen, n);
}

const char *
rbac_highest_role(const struct replica *replica,
    const struct rpc_principal *person)
{
	int role = STATE_NOTHING;
	struct diag diag = { 0 };

	if (person->owner)
		return row_word(ROW_WORDS_role, ROW_ADMIN);
	if (role_of(replica, str_from_c(person->name), STR(""), &role, &diag) !=
	    OK)
		log_error("roles of %s: %s", person->name, diag.text);
	return role == STATE_NOTHING ? NULL : row_word(ROW_WORDS_role, role);
}
