/* The file that OpenSSL is loaded from: of the version whose headers are compiled with. */
#include "base/openssl.h"

struct library libssl = { .file = "libssl.so." OPENSSL_MSTR(OPENSSL_SHLIB_VERSION) };
