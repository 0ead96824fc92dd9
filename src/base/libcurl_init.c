/* Runs curl_global_init() exactly once, through pthread_once(). */
#include "base/libcurl_init.h"

#include <pthread.h>

#include "base/base.h"

static bool initialized;

static void
init_once(void)
{
	initialized = curl_global_init(CURL_GLOBAL_DEFAULT) == CURLE_OK;
}

bool
libcurl_init(void)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	MUST(pthread_once(&once, init_once) == 0);
	return initialized;
}
