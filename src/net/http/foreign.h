/* The functions of libmicrohttpd and GnuTLS that this folder calls. They are loaded for
 * the first server, and libcurl for the first client: see base/library.h. */
#pragma once

#include <gnutls/gnutls.h>
#include <gnutls/x509.h>
#include <microhttpd.h>

#include "base/libcurl.h"
#include "base/library.h"

#define MHD_FUNCTIONS(X) \
	X(MHD_, add_response_header) X(MHD_, create_response_from_buffer) \
	X(MHD_, create_response_from_callback) X(MHD_, destroy_response) \
	X(MHD_, get_connection_info) X(MHD_, get_connection_values) \
	X(MHD_, get_daemon_info) X(MHD_, get_timeout) \
	X(MHD_, lookup_connection_value) X(MHD_, lookup_connection_value_n) \
	X(MHD_, queue_response) X(MHD_, resume_connection) X(MHD_, run) \
	X(MHD_, start_daemon) X(MHD_, stop_daemon) X(MHD_, suspend_connection)

/* gnutls_free is a variable that points to a function: (*gnutls.free)(p). */
#define GNUTLS_FUNCTIONS(X) \
	X(gnutls_, certificate_allocate_credentials) \
	X(gnutls_, certificate_free_credentials) \
	X(gnutls_, certificate_get_peers) \
	X(gnutls_, certificate_server_set_request) \
	X(gnutls_, certificate_set_x509_key_mem) X(gnutls_, credentials_set) \
	X(gnutls_, free) X(gnutls_, handshake_set_hook_function) \
	X(gnutls_, record_get_direction) X(gnutls_, session_get_desc) \
	X(gnutls_, strerror) X(gnutls_, x509_crt_deinit) \
	X(gnutls_, x509_crt_get_pk_rsa_raw) X(gnutls_, x509_crt_import) \
	X(gnutls_, x509_crt_init)

extern struct foreign_mhd {
	MHD_FUNCTIONS(LIBRARY_POINTER)
} mhd;
extern struct foreign_gnutls {
	GNUTLS_FUNCTIONS(LIBRARY_POINTER)
} gnutls;

/* Fills `mhd` and `gnutls`. */
MUST_CHECK enum err foreign_load_server(struct diag *diag);
/* Starts libcurl. A program whose machine has none ends, as it would at its start if it
 * were linked with it. */
void foreign_need_client(void);
