/* Regent's MessagePack extension types. Private to src/value. */
#pragma once

#include "value/value.h"

enum {
	MSGPACK_EXT_SET = 1, /* payload: an array of the elements */
	MSGPACK_EXT_NUMBER = 2, /* payload: the number's text */
};
