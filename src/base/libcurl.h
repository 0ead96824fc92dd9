/* The functions of libcurl, for policies that ask other machines and for the programs' own
 * client. A door of its own. They are looked up when they are needed: an application that
 * links libregent, and asks nobody, does not load libcurl and all that comes with it. */
#pragma once

#include <curl/curl.h>

#include "base/library.h"

#define LIBCURL_FUNCTIONS(X) \
	X(curl_, easy_cleanup) X(curl_, easy_getinfo) X(curl_, easy_init) \
	X(curl_, easy_setopt) X(curl_, easy_strerror) X(curl_, easy_unescape) \
	X(curl_, free) X(curl_, getdate) X(curl_, global_init) \
	X(curl_, multi_add_handle) X(curl_, multi_assign) X(curl_, multi_cleanup) \
	X(curl_, multi_info_read) X(curl_, multi_init) X(curl_, multi_perform) \
	X(curl_, multi_poll) X(curl_, multi_remove_handle) X(curl_, multi_setopt) \
	X(curl_, multi_socket_action) X(curl_, slist_append) \
	X(curl_, slist_free_all) X(curl_, url) X(curl_, url_cleanup) \
	X(curl_, url_dup) X(curl_, url_get) X(curl_, url_set)

extern struct libcurl {
	LIBCURL_FUNCTIONS(LIBRARY_POINTER)
} libcurl;

/* Fills `libcurl`, as library_load() does: so a program learns early that it can be had. */
MUST_CHECK enum err libcurl_load(struct diag *diag);
/* The same, and makes it ready for its first call; for any number of threads. */
MUST_CHECK enum err libcurl_start(struct diag *diag);
