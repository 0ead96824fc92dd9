/* The names by which HTTPS and gRPC clients verify a daemon's certificate. */
#pragma once

#include "net/pki/pki.h"

/* Returns true if the certificate has a DNS name or an IP address. */
bool pki_names_a_host(const struct pki *pki);
