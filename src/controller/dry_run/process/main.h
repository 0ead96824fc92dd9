/* The entry of the dry-run process. admission/process/runner.h starts it. */
#pragma once

/* If this process was started for dry runs, serves them and exits. */
void dry_run_serve_if_sandbox(void);
