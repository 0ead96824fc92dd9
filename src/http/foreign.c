/* Loading the libraries that speak HTTP. */
#include "http/foreign.h"

#include <pthread.h>
#include <stdio.h>
#include <unistd.h>

#include "http/http.h"

enum { STATUS_NO_LIBRARY = 127 }; /* as of the dynamic linker */

#define MHD_FILE "libmicrohttpd.so.12"

struct foreign_curl curl;
struct foreign_mhd mhd;
struct foreign_gnutls gnutls;

LIBRARY(libcurl, "libcurl.so.4", curl, CURL_FUNCTIONS);
LIBRARY(libmhd, MHD_FILE, mhd, MHD_FUNCTIONS);
/* Sessions are libmicrohttpd's: so it must be the GnuTLS that this brings. */
LIBRARY(libgnutls, MHD_FILE, gnutls, GNUTLS_FUNCTIONS);

enum err
foreign_load_server(struct diag *diag)
{
	enum err e = library_load(&libmhd, diag);

	return e != OK ? e : library_load(&libgnutls, diag);
}

static void
start_client(void)
{
	struct diag diag = { 0 };

	if (library_load(&libcurl, &diag) != OK) {
		fprintf(stderr, "%s\n", diag.text);
		_exit(STATUS_NO_LIBRARY);
	}
	MUST(curl.global_init(CURL_GLOBAL_DEFAULT) == CURLE_OK);
}

void
foreign_need_client(void)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	MUST(pthread_once(&once, start_client) == 0);
}

enum err
http_load_libraries(struct diag *diag)
{
	enum err e = foreign_load_server(diag);

	return e != OK ? e : library_load(&libcurl, diag);
}
