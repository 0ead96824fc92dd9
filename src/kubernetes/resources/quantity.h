/* Kubernetes resource quantities, such as "250m", "1.5Gi" and "12e3". */
#pragma once

#include "value/value.h"

/* Converts a quantity, given as a string or a number, to plain units (cores,
 * bytes). Returns false for any other value, or beyond the range of int64. */
bool kube_quantity_parse(struct value quantity, double *ret);

/* Works like kube_quantity_parse(), but returns whole thousandths, rounded away
 * from zero. The HPA computes in this unit. */
bool kube_quantity_parse_milli(struct value quantity, double *ret);
