/* Documents that are written over HTTP. */
#pragma once

#include "controller/internal.h"

/* Is it a PUT or DELETE below /v1/data/external? Then it is a document's, and
 * answered, now or later. */
bool write_document(struct controller *c, const struct http_request *request,
    struct http_answer *answer);
