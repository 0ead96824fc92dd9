# The public C library. It exports only the symbols in libregent.map.
lib_LTLIBRARIES += libregent.la
libregent_la_SOURCES = \
	src/libregent/errors.c \
	src/libregent/eval.c \
	src/libregent/internal.h \
	src/libregent/policy.c \
	src/libregent/value.c
libregent_la_CFLAGS = $(AM_CFLAGS)
libregent_la_LIBTOOLFLAGS =
libregent_la_LDFLAGS = $(AM_LDFLAGS) -version-info 1:0:0 \
	-Wl,--version-script=$(srcdir)/src/libregent/libregent.map
libregent_la_LIBADD = $(BUNDLE_LIBS)
EXTRA_libregent_la_DEPENDENCIES = src/libregent/libregent.map
EXTRA_DIST += src/libregent/libregent.map

# Hide all symbols of the static library that lack the regent_ prefix, so that
# they cannot clash with those of the application.
install-exec-hook:
	cd "$(DESTDIR)$(libdir)" && test ! -f libregent.a || { \
		$(CC) -r -nostdlib -o libregent.o -Wl,--whole-archive libregent.a && \
		$(OBJCOPY) -w --keep-global-symbol='regent_*' libregent.o && \
		rm -f libregent.a && $(AR) cr libregent.a libregent.o; \
		status=$$?; rm -f libregent.o; exit $$status; }

pkgconfig_DATA = regent.pc
EXTRA_DIST += src/libregent/regent.pc.in

# The manual page is linked under the name of each function.
dist_man_MANS += src/libregent/regent_rego.3
rego_links = regent_builtin_fail.3 regent_builtin_memory.3 regent_builtin_spend.3 \
	regent_errors_count.3 regent_errors_free.3 regent_errors_get.3 \
	regent_errors_text.3 regent_eval_bindings.3 regent_eval_cancel.3 \
	regent_eval_count.3 regent_eval_errors.3 regent_eval_free.3 \
	regent_eval_fuel.3 regent_eval_memory.3 regent_eval_new.3 \
	regent_eval_printed.3 regent_eval_reset.3 regent_eval_result.3 \
	regent_eval_run.3 regent_eval_set_batch.3 regent_eval_set_data.3 \
	regent_eval_set_input.3 \
	regent_eval_set_input_json.3 regent_eval_set_input_msgpack.3 \
	regent_eval_set_limits.3 regent_eval_set_net.3 regent_eval_set_seed.3 regent_eval_set_strict.3 \
	regent_eval_set_time.3 regent_eval_value.3 regent_memory_free.3 \
	regent_memory_new.3 regent_memory_reset.3 regent_net_free.3 \
	regent_net_new.3 regent_policy_free.3 \
	regent_policy_from_bundle.3 \
	regent_policy_new.3 regent_policy_open.3 \
	regent_policy_ref.3 regent_query_free.3 regent_query_new.3 \
	regent_status_text.3 regent_value_array.3 regent_value_bool.3 \
	regent_value_compare.3 regent_value_copy.3 regent_value_count.3 \
	regent_value_double.3 regent_value_from_json.3 regent_value_from_msgpack.3 \
	regent_value_get.3 regent_value_int.3 regent_value_is_true.3 \
	regent_value_item.3 regent_value_key.3 regent_value_null.3 \
	regent_value_number.3 regent_value_object.3 regent_value_set.3 \
	regent_value_string.3 regent_value_text.3 regent_value_to_double.3 \
	regent_value_to_int.3 regent_value_to_json.3 regent_value_to_msgpack.3 \
	regent_value_type.3 regent_value_undefined.3
man_MANS = $(rego_links)
CLEANFILES += $(rego_links)
$(rego_links):
	$(AM_V_GEN)echo '.so man3/regent_rego.3' > $@
