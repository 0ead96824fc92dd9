/* A barrier for nng's callback threads, which prevents a use after free in nng 1.10.
 *
 * In that release, stopping an operation no longer waits for a cancellation that is under
 * way. nng's reaper thread can therefore free a pipe, dialer or listener while a callback
 * for it is queued. These functions delay the reaper. Before nng 1.8 they do nothing. */
#pragma once

/* Fixes the number of callback threads. Call it once, before nng starts. */
void task_barrier_init(void);

/* Waits until the callbacks that nng has queued so far have returned, for at most a second.
 * Call it for NNG_PIPE_EV_REM_POST, which runs on the reaper, with no lock held. */
void task_barrier_wait(void);

struct reaper_pause;

/* Pauses the reaper for at most a second, so that the caller can close a listener or a
 * connecting dialer. Returns NULL if this nng needs no pause. Do not call it on nng's threads. */
struct reaper_pause *reaper_pause(void);

/* Lets the reaper continue once the cancellations have completed. Releases `pause`. */
void reaper_resume(struct reaper_pause *pause);
