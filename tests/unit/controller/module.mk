controller_tests = \
	tests/unit/controller/test_board \
	tests/unit/controller/test_commands \
	tests/unit/controller/test_course \
	tests/unit/controller/test_credentials \
	tests/unit/controller/test_data \
	tests/unit/controller/test_desired \
	tests/unit/controller/test_forget \
	tests/unit/controller/test_gauges \
	tests/unit/controller/test_heard \
	tests/unit/controller/test_keda \
	tests/unit/controller/test_lease_play \
	tests/unit/controller/test_lessor \
	tests/unit/controller/test_minutes \
	tests/unit/controller/test_observed \
	tests/unit/controller/test_past \
	tests/unit/controller/test_people \
	tests/unit/controller/test_plan \
	tests/unit/controller/test_publish \
	tests/unit/controller/test_pull \
	tests/unit/controller/test_push \
	tests/unit/controller/test_queries \
	tests/unit/controller/test_diary \
	tests/unit/controller/test_replay \
	tests/unit/controller/test_reports \
	tests/unit/controller/test_request \
	tests/unit/controller/test_rest \
	tests/unit/controller/test_seen \
	tests/unit/controller/test_sessions \
	tests/unit/controller/test_share \
	tests/unit/controller/test_slots \
	tests/unit/controller/test_ticks \
	tests/unit/controller/test_vet \
	tests/unit/controller/test_viewer
check_PROGRAMS += $(controller_tests) tests/fuzz/fuzz_desired
TESTS += $(controller_tests) tests/fuzz/fuzz_desired
EXTRA_DIST += tests/unit/controller/bundles.h \
	tests/unit/controller/calls.h \
	tests/unit/controller/common.h tests/unit/controller/member.h \
	tests/unit/controller/unasked.h
controller_test_libs = $(CONTROLLER_LIBS) $(CMOCKA_LIBS)
tests_unit_controller_test_board_LDADD = $(controller_test_libs)
tests_unit_controller_test_commands_LDADD = $(controller_test_libs)
tests_unit_controller_test_course_LDADD = $(controller_test_libs)
tests_unit_controller_test_credentials_LDADD = $(controller_test_libs)
tests_unit_controller_test_data_LDADD = $(controller_test_libs)
tests_unit_controller_test_desired_LDADD = $(controller_test_libs)
tests_unit_controller_test_forget_LDADD = $(controller_test_libs)
tests_unit_controller_test_gauges_LDADD = $(controller_test_libs)
tests_unit_controller_test_heard_LDADD = $(controller_test_libs)
tests_unit_controller_test_keda_LDADD = $(controller_test_libs)
tests_unit_controller_test_lease_play_LDADD = $(controller_test_libs)
tests_unit_controller_test_lessor_LDADD = $(controller_test_libs)
tests_unit_controller_test_minutes_LDADD = $(controller_test_libs)
tests_unit_controller_test_observed_LDADD = $(controller_test_libs)
tests_unit_controller_test_past_LDADD = $(controller_test_libs)
tests_unit_controller_test_people_LDADD = $(controller_test_libs)
tests_unit_controller_test_plan_LDADD = $(controller_test_libs)
tests_unit_controller_test_publish_LDADD = $(controller_test_libs)
tests_unit_controller_test_pull_LDADD = $(controller_test_libs)
tests_unit_controller_test_push_LDADD = $(controller_test_libs)
tests_unit_controller_test_queries_LDADD = $(controller_test_libs)
tests_unit_controller_test_reports_LDADD = $(controller_test_libs)
tests_unit_controller_test_request_LDADD = $(controller_test_libs)
tests_unit_controller_test_rest_LDADD = $(controller_test_libs)
tests_unit_controller_test_seen_LDADD = $(controller_test_libs)
tests_unit_controller_test_sessions_LDADD = $(controller_test_libs)
tests_unit_controller_test_share_LDADD = $(controller_test_libs)
tests_unit_controller_test_slots_LDADD = $(controller_test_libs)
tests_unit_controller_test_diary_LDADD = $(controller_test_libs)
tests_unit_controller_test_replay_LDADD = $(controller_test_libs)
tests_unit_controller_test_ticks_LDADD = $(controller_test_libs)
tests_unit_controller_test_vet_LDADD = $(controller_test_libs)
tests_unit_controller_test_viewer_LDADD = $(controller_test_libs)
tests_fuzz_fuzz_desired_SOURCES = tests/fuzz/fuzz_desired.c $(FUZZ_MAIN)
tests_fuzz_fuzz_desired_LDFLAGS = $(AM_LDFLAGS) $(LIBFUZZER_FLAG)
tests_fuzz_fuzz_desired_LDADD = $(CONTROLLER_LIBS)
tests_unit_controller_test_rest_LDFLAGS = $(AM_LDFLAGS) \
	-Wl,--wrap=opa_server_new,--wrap=state_view_open \
	-Wl,--wrap=pthread_mutex_lock,--wrap=pthread_mutex_unlock
# These move the clock.
tests_unit_controller_test_publish_LDFLAGS = $(AM_LDFLAGS) \
	-Wl,--wrap=clock_mono_ns,--wrap=bus_is_heard,--wrap=sessions_publish
tests_unit_controller_test_pull_LDFLAGS = $(AM_LDFLAGS) \
	-Wl,--wrap=clock_wall_ns
tests_unit_controller_test_slots_LDFLAGS = $(AM_LDFLAGS) \
	-Wl,--wrap=clock_wall_ns
tests_unit_controller_test_replay_LDFLAGS = $(AM_LDFLAGS) \
	-Wl,--wrap=slots_give,--wrap=getitimer
tests_unit_controller_test_ticks_LDFLAGS = $(AM_LDFLAGS) \
	-Wl,--wrap=clock_wall_ns,--wrap=clock_mono_ns
