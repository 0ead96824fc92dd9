/* The switches of the rules. ablation.h explains them. */
#include "decision/ablation.h"

struct ablation *ablation;
