/* The option `--without RULE[,RULE]` of the harm searches, which switches rules off. */
#pragma once

#include "decision/ablation.h"

/* Starts to record which rules act. If the option is the first argument, switches its rules off, and
 * skips it. Exits if one of them is not in decision/ablation.def. */
void switches_init(int *argc, char ***argv);

/* Prints the JSON member "acted" and a comma. It has the rules that have acted since the last
 * call. */
void switches_print_acted(void);
