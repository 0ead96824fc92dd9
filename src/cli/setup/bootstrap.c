/* regent cluster bootstrap: writes a CA, and certificates and configuration for each member.
 * The result is built in a temporary directory and renamed, so it is complete or absent. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "cli/client/client.h"
#include "cli/setup/scaffold.h"
#include "net/net.h"

#define YEAR_NS (365 * 86400 * NS_PER_S)
#define CA_DIR "authority"

enum { MEMBERS_MAX = 9 };

struct bootstrap_options {
	const char *out, *cluster, *prometheus;
};

#define AT(field) offsetof(struct bootstrap_options, field)
static const struct option bootstrap_table[] = {
	{ "out", 0, OPTION_TEXT, AT(out), "DIR", "Create this directory (required)", NULL },
	{ "cluster", 0, OPTION_TEXT, AT(cluster), "NAME", "Set the cluster name (default regent)",
	    NULL },
	{ "prometheus", 0, OPTION_TEXT, AT(prometheus), "URL",
	    "Let the controllers query this Prometheus server", NULL },
	{ 0 },
};
#undef AT

struct member {
	const char *host, *listen;
	bool loopback;
};

struct plan {
	struct arena *arena;
	const struct bootstrap_options *options;
	struct member members[MEMBERS_MAX];
	size_t n;
	const char *peers, *prometheus;
};

static enum err
add_member(struct plan *plan, const char *host, struct diag *diag)
{
	const char *literal = strchr(host, ':') == NULL ? host :
							  arena_printf(plan->arena, "[%s]", host);
	const char *peer = arena_printf(plan->arena, "%s:7414", literal);
	struct member *member = &plan->members[plan->n];
	struct net_address address;

	if (net_address_parse_remote(peer, &address, NULL) != OK || net_address_is_unix(&address) ||
	    strspn(host, "0.:") == strlen(host) || strcmp(host, CA_DIR) == 0)
		return err_set(diag, ERR_INVAL,
		    "invalid host \"%.200s\": expected the DNS name or IP address of a machine, "
		    "without a port",
		    host);
	*member = (struct member){ host, address.is_name ? "" : literal,
		!address.is_name && net_address_is_local(&address) };
	for (size_t i = 0; i < plan->n; i++) {
		if (strcasecmp(host, plan->members[i].host) == 0)
			return err_set(diag, ERR_INVAL,
			    "%s is listed twice: on one machine, use 127.0.0.1 127.0.0.2 127.0.0.3",
			    host);
		if (member->loopback != plan->members[i].loopback)
			return err_set(diag, ERR_INVAL,
			    "other machines cannot reach a loopback address: use such addresses "
			    "for all members or for none");
	}
	plan->n++;
	plan->peers = arena_printf(plan->arena, "%s%s\"%zu=%s\"", plan->peers,
	    plan->n == 1 ? "" : ", ", plan->n, peer);
	return OK;
}

static enum err
write_member(const struct plan *plan, size_t i, const char *root, struct diag *diag)
{
	const struct member *member = &plan->members[i];
	const char *url = plan->prometheus;
	struct arena *arena = plan->arena;
	const char *ca = arena_printf(arena, "%s/" CA_DIR, root);
	const char *dir = arena_printf(arena, "%s/%s", root, member->host);
	const char *pki = arena_printf(arena, "%s/pki", dir);
	const struct scaffold_value values[] = {
		{ "ID", arena_printf(arena, "%zu", i + 1) },
		{ "HOST", member->host },
		{ "CLUSTER", plan->options->cluster },
		{ "PEERS", plan->peers },
		{ "LISTEN", member->listen },
		{ "PATHS", member->loopback ? "data-dir: data\nadmin-socket: admin.sock\n" : "" },
		{ "PROMETHEUS",
		    url == NULL ?
			"" :
			arena_printf(arena, "prometheus-url: %s", scaffold_quote(arena, url)) },
		{ NULL, NULL },
	};
	enum err e = scaffold_write(arena, "member.in", dir, values, diag);

	if (e == OK && !member->loopback)
		e = scaffold_write(arena, "member_install.in", dir, values, diag);
	if (e == OK)
		e = pki_issue(ca, arena_printf(arena, "member/%zu", i + 1), &member->host, 1,
		    YEAR_NS, pki, diag);
	return e == OK ? pki_issuer_new(ca, NULL, 5 * YEAR_NS, pki, diag) : e;
}

static enum err
write_cluster(const struct plan *plan, const char *out, struct diag *diag)
{
	char *root = arena_printf(plan->arena, "%s.XXXXXX", out);
	enum err e;

	if (mkdtemp(root) == NULL)
		return err_errno(diag, out);
	e = pki_authority_new(arena_printf(plan->arena, "%s/" CA_DIR, root), plan->options->cluster,
	    10 * YEAR_NS, diag);
	for (size_t i = 0; e == OK && i < plan->n; i++)
		e = write_member(plan, i, root, diag);
	if (e == OK && rename(root, out) != 0)
		e = errno != ENOTEMPTY && errno != EBUSY ?
		    err_errno(diag, out) :
		    err_set(diag, ERR_EXISTS,
			"%s exists, so nothing was written: choose a new directory", out);
	if (e != OK)
		IGNORE_RESULT(file_remove_tree(root, NULL));
	return e;
}

static void
print_steps(const struct plan *plan, const char *out)
{
	const struct member *first = &plan->members[0];
	struct buf text = { 0 };

	buf_printf(&text,
	    "Created %s. Keep %s/" CA_DIR
	    " secret, and off the controllers: it can issue any identity.\n",
	    out, out);
	if (plan->n < 3 || plan->n % 2 == 0)
		buf_printf(&text,
		    "Warning: this cluster survives the loss of %zu of its %zu members. Use three "
		    "or five.\n",
		    (plan->n - 1) / 2, plan->n);
	buf_add_c(&text, "\nStart each member like this:\n\n");
	if (first->loopback)
		buf_printf(&text,
		    "  regentd init --config %s/%s/regentd.yaml\n"
		    "  regentd --config %s/%s/regentd.yaml &\n\n"
		    "Then run: regent doctor -s %s/%s/admin.sock\n",
		    out, first->host, out, first->host, out, first->host);
	else
		buf_printf(&text,
		    "  scp -r %s/%s %s:\n  ssh -t %s sudo sh %s/install.sh\n\n"
		    "Then run on any member: sudo regent doctor\n",
		    out, first->host, first->host, first->host, first->host);
	buf_add_c(&text, "To add agents and users, see regent help install.\n");
	command_print(&text);
	buf_fini(&text);
}

static enum exit_code
bootstrap_run(const struct call *call)
{
	struct plan plan = { .arena = call->arena, .options = call->options, .peers = "" };
	struct diag diag = { 0 };
	const char *out;

	if (plan.options->out == NULL)
		return command_usage(call->command, "--out is required");
	if (plan.options->prometheus != NULL) {
		plan.prometheus = scaffold_prometheus_url(call->arena, plan.options->prometheus);
		if (plan.prometheus == NULL)
			return command_usage(call->command, PROMETHEUS_URL_ERROR);
	}
	for (size_t i = 0; i < call->n_args; i++)
		if (add_member(&plan, call->args[i], &diag) != OK)
			return command_usage(call->command, "%s", diag.text);
	out = without_trailing_slashes(call->arena, plan.options->out);
	if (write_cluster(&plan, out, &diag) != OK)
		return client_error_diag(EXIT_FAILED, &diag);
	print_steps(&plan, out);
	return EXIT_OK;
}

const struct command command_cluster_bootstrap = {
	.name = "cluster bootstrap",
	.arguments = "HOST...",
	.args_min = 1,
	.args_max = MEMBERS_MAX,
	.summary = "Write the certificates and configuration of a new cluster",
	.about =
	    "Each HOST is the DNS name or IP address of one controller. DIR gets a certificate "
	    "authority, and for each host a directory with regentd.yaml, its certificate, an "
	    "issuer for agents' join tokens, and install.sh. To try a cluster on one machine, use "
	    "127.0.0.1 127.0.0.2 127.0.0.3. See regent help install.",
	.options = bootstrap_table,
	.defaults = &(const struct bootstrap_options){ .cluster = "regent" },
	.options_size = sizeof(struct bootstrap_options),
	.run = bootstrap_run,
};
