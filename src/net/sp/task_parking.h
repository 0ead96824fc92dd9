/* Keeps all but one of nng's callback threads out of its task queue.
 *
 * A message passes about fifteen callbacks, each of which queues the next. With idle
 * threads, nng wakes one for each step, which costs more than the work itself. nng 1.5
 * has no setting for their number. With other versions, these functions do nothing. */
#pragma once

/* Parks the threads for the life of the process. Call it once, after nng has started. */
void task_parking_start(void);

/* Lets all threads work for about a second. Call it, on any thread, before a callback
 * blocks, or when one thread may not be enough. */
void task_parking_suspend(void);
