/* Internal interfaces of the settings. */
#pragma once

#include "base/typo_suggest.h"
#include "decision/settings/settings.h"

struct setting_set { /* One scalar setting of a layer. */
	const struct setting_info *info;
	int64_t n;
};
struct setting_layer {
	struct arena *arena;
	VEC(struct setting_set) sets;
	VEC(struct tz *) zones; /* Owned by the layer. */
#define TARGET_LIST(field, name, level, help) \
	bool has_##field; \
	struct setting_##field field;
#include "decision/settings/settings.def"
};

struct setting_list {
	/* Parses `v` into the layer. On ERR_INVAL the message starts with the position in `v`. */
	enum err (*read)(struct setting_layer *layer, struct value v, struct diag *diag);
	const char *schema; /* JSON Schema, without a description. */
};
#define TARGET_LIST(field, name, level, help) extern const struct setting_list setting_list_##field;
#include "decision/settings/settings.def"
extern const struct setting_list setting_list_canary_objects, setting_list_canary_labels;

/* Returns true if the default of a duration is derived, and written `auto`. */
static inline bool
setting_allows_auto(const struct setting_info *s)
{
	return s->initial < s->min;
}
