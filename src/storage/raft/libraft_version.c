/* Looks the version up at run time, because libraft 0.15 has no function for it. */
#include "storage/raft/cluster.h"

#include <dlfcn.h>
#include <raft.h>

#ifdef RAFT_VERSION_MINOR
enum { BUILT = RAFT_VERSION_NUMBER };
#else
enum { BUILT = 1500 };
#endif

enum err
cluster_check_libraft(struct diag *diag)
{
	int (*version_number)(void) = (int (*)(void))dlsym(RTLD_DEFAULT, "raft_version_number");
	int loaded = version_number != NULL ? version_number() : BUILT;

	if (loaded == BUILT)
		return OK;
	return err_set(diag, ERR_UNSUPPORTED,
	    "libraft %d.%d.%d is loaded, but this program was built for 0.%d.%d: install that "
	    "release, or a build of Regent for this system",
	    loaded / 10000, loaded / 100 % 100, loaded % 100, BUILT / 100, BUILT % 100);
}
