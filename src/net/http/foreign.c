/* Loading the libraries that speak HTTP. */
#include "net/http/foreign.h"

#include <stdio.h>
#include <unistd.h>

#include "base/openssl.h"
#include "net/http/http.h"

enum { STATUS_NO_LIBRARY = 127 }; /* as of the dynamic linker */

#define MHD_FILE "libmicrohttpd.so.12"

struct foreign_mhd mhd;
struct foreign_gnutls gnutls;

LIBRARY(libmhd, MHD_FILE, mhd, MHD_FUNCTIONS);
/* Sessions are libmicrohttpd's: so it must be the GnuTLS that this brings. */
LIBRARY(libgnutls, MHD_FILE, gnutls, GNUTLS_FUNCTIONS);

enum err
foreign_load_server(struct diag *diag)
{
	enum err e = library_load(&libmhd, diag);

	return e != OK ? e : library_load(&libgnutls, diag);
}

void
foreign_need_client(void)
{
	struct diag diag = { 0 };

	if (libcurl_start(&diag) != OK) {
		fprintf(stderr, "%s\n", diag.text);
		_exit(STATUS_NO_LIBRARY);
	}
}

enum err
http_load_libraries(struct diag *diag)
{
	enum err e = foreign_load_server(diag);

	if (e == OK)
		e = library_load(&libssl, diag);
	return e != OK ? e : libcurl_load(diag);
}
