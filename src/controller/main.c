/* Entry point of regentd. */
#include "base/invariant.h"
#include "controller/controller.h"

int
main(int argc, char **argv)
{
	invariants_disable_in_production();
	return controller_main(argc, argv);
}
