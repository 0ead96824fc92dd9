/* The response to a change that needs approval, by which agents tell it from other refusals. */
#pragma once

/* The first line of the message of an ERR_REFUSED. The findings follow. */
#define HELD_CHANGE_MESSAGE \
	"the change is held and has no effect: to apply it, repeat the command with " \
	"--approve REASON\n"
