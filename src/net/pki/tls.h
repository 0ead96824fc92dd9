/* What OpenSSL has for TLS, loaded as the rest of it is: see base/openssl.h. */
#pragma once

#include <openssl/ssl.h> /* first: what it declares must not meet the macros */

#include "base/openssl.h"

#define SSL_CTX_ctrl LATE(SSL_CTX_ctrl)
#define SSL_CTX_free LATE(SSL_CTX_free)
#define SSL_CTX_get0_certificate LATE(SSL_CTX_get0_certificate)
#define SSL_CTX_new LATE(SSL_CTX_new)
#define SSL_CTX_set1_cert_store LATE(SSL_CTX_set1_cert_store)
#define SSL_CTX_set_alpn_select_cb LATE(SSL_CTX_set_alpn_select_cb)
#define SSL_CTX_set_cert_verify_callback LATE(SSL_CTX_set_cert_verify_callback)
#define SSL_CTX_set_num_tickets LATE(SSL_CTX_set_num_tickets)
#define SSL_CTX_set_verify LATE(SSL_CTX_set_verify)
#define SSL_CTX_use_cert_and_key LATE(SSL_CTX_use_cert_and_key)
#define SSL_alert_desc_string_long LATE(SSL_alert_desc_string_long)
#define SSL_ctrl LATE(SSL_ctrl)
#define SSL_free LATE(SSL_free)
#define SSL_get_error LATE(SSL_get_error)
#define SSL_get_ex_data LATE(SSL_get_ex_data)
#define SSL_get_ex_data_X509_STORE_CTX_idx LATE(SSL_get_ex_data_X509_STORE_CTX_idx)
#define SSL_is_init_finished LATE(SSL_is_init_finished)
#define SSL_new LATE(SSL_new)
#define SSL_read LATE(SSL_read)
#define SSL_set_accept_state LATE(SSL_set_accept_state)
#define SSL_set_bio LATE(SSL_set_bio)
#define SSL_set_connect_state LATE(SSL_set_connect_state)
#define SSL_set_ex_data LATE(SSL_set_ex_data)
#define SSL_set_options LATE(SSL_set_options)
#define SSL_set_verify LATE(SSL_set_verify)
#define SSL_write LATE(SSL_write)
#define TLS_method LATE(TLS_method)
