/* Read-only checks of listeners, certificates, commands and directories. */
#include "daemon/preflight.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "net/net.h"

enum err
preflight_for_key(const char *key, enum err e, struct diag *diag)
{
	char text[DIAG_FILE_MAX + DIAG_TEXT_MAX];

	if (e == OK)
		return OK;
	diag_format(diag, text, sizeof(text));
	*diag = (struct diag){ 0 };
	return err_set(diag, e, "%s: %s", key, text);
}

enum err
preflight_http(struct http_listener_config config, const char *grpc_address, struct diag *diag)
{
	const struct preflight_listener listeners[] = { { "http-address", config.address },
		{ "grpc-address", grpc_address } };
	enum err e;

	config.address = "";
	e = preflight_for_key("http-tokens", http_listener_check(&config, diag), diag);
	config.tokens = NULL;
	for (size_t i = 0; e == OK && i < ARRAY_LEN(listeners); i++) {
		config.address = listeners[i].address;
		e = preflight_for_key(listeners[i].key, http_listener_check(&config, diag), diag);
	}
	return e;
}

/* Returns the TCP port of an address and stores its canonical host, or returns 0. */
static int
split_address(const char *text, char host[NET_ADDRESS_TEXT_MAX])
{
	struct net_address address;
	char *colon;

	if (net_address_parse(text, &address, NULL) != OK || net_address_is_unix(&address))
		return 0;
	net_address_format((const struct sockaddr *)&address.sockaddr, host);
	colon = strrchr(host, ':');
	*colon = '\0';
	return atoi(colon + 1);
}

static bool
host_covers(const char *host, const char *other)
{
	return strcmp(host, other) == 0 || strcmp(host, "[::]") == 0 ||
	    (strcmp(host, "0.0.0.0") == 0 && other[0] != '[');
}

enum err
preflight_ports(const struct preflight_listener listeners[], size_t n, struct buf *summary,
    struct diag *diag)
{
	char host[NET_ADDRESS_TEXT_MAX], other[NET_ADDRESS_TEXT_MAX];
	size_t n_listed = 0;

	for (size_t i = 0; i < n; i++) {
		int port = split_address(listeners[i].address, host);

		for (size_t k = 0; port != 0 && k < i; k++)
			if (split_address(listeners[k].address, other) == port &&
			    (host_covers(host, other) || host_covers(other, host)))
				return err_set(diag, ERR_INVAL,
				    "%s and %s both use port %d: change one of them",
				    listeners[k].key, listeners[i].key, port);
		if (port != 0 && summary != NULL)
			buf_printf(summary, "%s %d", n_listed++ == 0 ? " Ports:" : ",", port);
	}
	if (n_listed != 0)
		buf_add_byte(summary, '.');
	return OK;
}

enum err
preflight_expiry(const struct pki *pki, struct buf *summary, struct diag *diag)
{
	char from[RFC3339_MAX], until[RFC3339_MAX];
	int64_t now_ns = clock_wall_ns();

	if (pki == NULL || summary == NULL)
		return OK;
	clock_format_rfc3339(pki_from_ns(pki), from);
	clock_format_rfc3339(pki_until_ns(pki), until);
	if (now_ns >= pki_until_ns(pki))
		return err_set(diag, ERR_INVAL,
		    "pki-dir: the certificate expired at %s: replace it as `regent help tls` says",
		    until);
	if (now_ns < pki_from_ns(pki))
		return err_set(diag, ERR_INVAL,
		    "pki-dir: the certificate is not valid before %s: check this host's clock",
		    from);
	buf_printf(summary, " The certificate expires on %.10s.", until);
	return OK;
}

static bool
is_executable(const char *path)
{
	struct stat st;

	return stat(path, &st) == 0 && S_ISREG(st.st_mode) && access(path, X_OK) == 0;
}

static bool
is_in_path(const char *program)
{
	const char *dir = getenv("PATH");
	struct buf path = { 0 };
	bool found;

	if (dir == NULL)
		dir = "/bin:/usr/bin";
	do {
		int len = (int)strcspn(dir, ":");

		buf_clear(&path);
		buf_printf(&path, "%.*s%s%s", len, dir, len == 0 ? "" : "/", program);
		found = is_executable(buf_cstr(&path));
		dir += len;
	} while (!found && *dir++ != '\0');
	buf_fini(&path);
	return found;
}

enum err
preflight_command(const char *key, const struct config_list *command, struct diag *diag)
{
	const char *program = command->n == 0 ? NULL : command->items[0];

	if (program == NULL ||
	    (strchr(program, '/') != NULL ? is_executable(program) : is_in_path(program)))
		return OK;
	return err_set(diag, ERR_INVAL, "%s: %s does not exist or is not executable%s", key,
	    program, strchr(program, ' ') != NULL ? ": write [PROGRAM, ARGUMENT, ...]" : "");
}

enum err
preflight_directory(const char *key, const char *path, struct diag *diag)
{
	struct stat st;

	if (stat(path, &st) == 0 ? S_ISDIR(st.st_mode) : errno != ENOTDIR)
		return OK;
	return err_set(diag, ERR_INVAL, "%s: %s is not a directory", key, path);
}
