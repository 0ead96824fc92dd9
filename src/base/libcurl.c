/* Loading libcurl. */
#include "base/libcurl.h"

#include <pthread.h>

#include "base/base.h"

struct libcurl libcurl;
LIBRARY(library, "libcurl.so.4", libcurl, LIBCURL_FUNCTIONS);
static bool started;

enum err
libcurl_load(struct diag *diag)
{
	return library_load(&library, diag);
}

static void
start(void)
{
	started = libcurl.global_init(CURL_GLOBAL_DEFAULT) == CURLE_OK;
}

enum err
libcurl_start(struct diag *diag)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	enum err e = libcurl_load(diag);

	if (e != OK)
		return e;
	MUST(pthread_once(&once, start) == 0);
	return started ? OK : err_set(diag, ERR_IO, "libcurl does not start");
}
