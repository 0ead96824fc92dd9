/* The functions of libcurl that fetch calls. They are looked up when the first request is
 * sent: an application that links libregent, and asks nobody, does not load libcurl and
 * all that comes with it. */
#pragma once

#include <curl/curl.h>

#include "base/base.h"
#include "base/library.h"

#define CURL_FUNCTIONS(X) \
	X(curl_, easy_cleanup) X(curl_, easy_getinfo) X(curl_, easy_init) \
	X(curl_, easy_setopt) X(curl_, easy_strerror) X(curl_, easy_unescape) \
	X(curl_, free) X(curl_, getdate) X(curl_, global_init) \
	X(curl_, multi_add_handle) X(curl_, multi_cleanup) \
	X(curl_, multi_info_read) X(curl_, multi_init) X(curl_, multi_perform) \
	X(curl_, multi_poll) X(curl_, multi_remove_handle) X(curl_, slist_append) \
	X(curl_, slist_free_all) X(curl_, url) X(curl_, url_cleanup) \
	X(curl_, url_dup) X(curl_, url_get) X(curl_, url_set)

struct curl {
	CURL_FUNCTIONS(LIBRARY_POINTER)
};

/* NULL, with the reason, where the machine has none. */
const struct curl *curl_find(struct diag *diag);
