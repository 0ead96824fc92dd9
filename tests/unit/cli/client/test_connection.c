/* Tests connections to a remote controller with several addresses. */
#include "unit/net/pki/fixture.h"

#include <netdb.h>
#include <netinet/in.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "cli/client/connection.h"

TEST_FIXTURE(certs_setup, certs_teardown);

/* -- Fake resolver for a host with two addresses -------------------------- */

static struct sockaddr_in addresses[2];
static struct addrinfo found[2];

int
getaddrinfo(const char *host, const char *port, const struct addrinfo *hints, struct addrinfo **ret)
{
	UNUSED(hints);
	assert_string_equal(host, "two");
	assert_string_equal(port, ADMIN_PORT_DEFAULT);
	for (int i = 0; i < 2; i++)
		found[i] = (struct addrinfo){ .ai_family = AF_INET,
			.ai_socktype = SOCK_STREAM,
			.ai_addr = (struct sockaddr *)&addresses[i],
			.ai_addrlen = sizeof(addresses[i]),
			.ai_next = i == 0 ? &found[1] : NULL };
	*ret = found;
	return 0;
}

void
freeaddrinfo(struct addrinfo *list)
{
	assert_ptr_equal(list, found);
}

/* Binds loopback address `i`. A socket that does not listen refuses connections. */
static int
bind_address(int i, bool listens)
{
	socklen_t len = sizeof(addresses[i]);
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	addresses[i] = (struct sockaddr_in){ .sin_family = AF_INET,
		.sin_addr = { htonl(INADDR_LOOPBACK) } };
	assert_int_equal(bind(fd, (struct sockaddr *)&addresses[i], len), 0);
	assert_int_equal(getsockname(fd, (struct sockaddr *)&addresses[i], &len), 0);
	assert_true(!listens || listen(fd, 8) == 0);
	return fd;
}

/* -- Tests ---------------------------------------------------------------- */

TEST(unresponsive_address_leaves_time_for_the_next)
{
	struct admin_conn link = { .fd = -1 };
	struct diag diag = { 0 };
	int fds[2] = { bind_address(0, true), bind_address(1, false) };
	struct pki *pki;

	certs_issue(*state, "ours", "operator/ann", CERT_YEAR_NS, "ann");
	pki = certs_open(*state, "ann");
	assert_int_equal(admin_conn_open_remote("two", pki, clock_mono_ns() + 4 * NS_PER_S, &link,
			     &diag),
	    ERR_CLOSED);
	assert_non_null(strstr(diag.text, "refused"));
	pki_close(pki);
	close(fds[0]);
	close(fds[1]);
}
