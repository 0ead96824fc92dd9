storage_tests = \
	tests/unit/storage/history/test_history \
	tests/unit/storage/kv/test_dump \
	tests/unit/storage/kv/test_store \
	tests/unit/storage/raft/test_bootstrap \
	tests/unit/storage/raft/test_cluster \
	tests/unit/storage/raft/test_codec \
	tests/unit/storage/raft/test_commit_notify \
	tests/unit/storage/raft/test_config_codec \
	tests/unit/storage/raft/test_connections \
	tests/unit/storage/raft/test_hash_check \
	tests/unit/storage/raft/test_io_shim \
	tests/unit/storage/raft/test_io_shim_rules \
	tests/unit/storage/raft/test_log_db \
	tests/unit/storage/raft/test_log_store \
	tests/unit/storage/raft/test_member_file \
	tests/unit/storage/raft/test_membership_rules \
	tests/unit/storage/raft/test_rejoin \
	tests/unit/storage/state/test_apply \
	tests/unit/storage/state/test_audit_retention \
	tests/unit/storage/state/test_backup \
	tests/unit/storage/state/test_bundle \
	tests/unit/storage/state/test_bundle_source \
	tests/unit/storage/state/test_change_feed \
	tests/unit/storage/state/test_clock_rewind \
	tests/unit/storage/state/test_command \
	tests/unit/storage/state/test_data \
	tests/unit/storage/state/test_delete \
	tests/unit/storage/state/test_find \
	tests/unit/storage/state/test_override \
	tests/unit/storage/state/test_join_tokens \
	tests/unit/storage/state/test_lease \
	tests/unit/storage/state/test_precondition \
	tests/unit/storage/state/test_query \
	tests/unit/storage/state/test_determinism \
	tests/unit/storage/state/test_rollout \
	tests/unit/storage/state/test_scopes \
	tests/unit/storage/state/test_spec_validate \
	tests/unit/storage/state/test_watch
check_PROGRAMS += $(storage_tests)
TESTS += $(storage_tests)
EXTRA_DIST += \
	tests/unit/storage/kv/common.h \
	tests/unit/storage/raft/fake_log.h \
	tests/unit/storage/raft/node.h \
	tests/unit/storage/raft/reserved_port.h \
	tests/unit/storage/state/common.h \
	tests/unit/storage/state/random.h

tests_unit_storage_history_test_history_LDADD = $(STORAGE_LIBS) $(TEST_LIBS)
tests_unit_storage_kv_test_dump_LDADD = $(STORAGE_LIBS) $(TEST_LIBS)
tests_unit_storage_kv_test_store_LDADD = $(STORAGE_LIBS) $(TEST_LIBS)
tests_unit_storage_raft_test_bootstrap_LDADD = $(STORAGE_LIBS) $(TEST_LIBS)
tests_unit_storage_raft_test_codec_LDADD = $(STORAGE_LIBS) $(TEST_LIBS)
tests_unit_storage_raft_test_commit_notify_LDADD = $(STORAGE_LIBS) $(TEST_LIBS)
tests_unit_storage_raft_test_config_codec_LDADD = $(STORAGE_LIBS) $(TEST_LIBS)
tests_unit_storage_raft_test_connections_LDADD = $(STORAGE_LIBS) $(TEST_LIBS)
tests_unit_storage_raft_test_hash_check_LDADD = $(STORAGE_LIBS) $(TEST_LIBS)
shim_node = tests/unit/storage/raft/shim_node.c tests/unit/storage/raft/shim_node.h
tests_unit_storage_raft_test_io_shim_SOURCES = tests/unit/storage/raft/test_io_shim.c $(shim_node)
tests_unit_storage_raft_test_io_shim_LDADD = $(STORAGE_LIBS) $(TEST_LIBS)
tests_unit_storage_raft_test_io_shim_rules_SOURCES = $(shim_node) \
	tests/unit/storage/raft/rule_test.h tests/unit/storage/raft/test_io_shim_rules.c \
	tests/unit/storage/raft/test_io_shim_vote.c
if LIBRAFT_0_15
tests_unit_storage_raft_test_io_shim_rules_SOURCES += tests/unit/storage/raft/test_io_shim_0_15.c
else
tests_unit_storage_raft_test_io_shim_rules_SOURCES += tests/unit/storage/raft/test_io_shim_0_22.c
endif
tests_unit_storage_raft_test_io_shim_rules_LDADD = $(STORAGE_LIBS) $(TEST_LIBS)
log_fixture = tests/unit/storage/raft/log_fixture.c tests/unit/storage/raft/log_fixture.h
tests_unit_storage_raft_test_log_db_SOURCES = tests/unit/storage/raft/test_log_db.c $(log_fixture)
tests_unit_storage_raft_test_log_db_LDADD = $(STORAGE_LIBS) $(TEST_LIBS)
tests_unit_storage_raft_test_log_store_SOURCES = tests/unit/storage/raft/test_log_store.c \
	$(log_fixture)
tests_unit_storage_raft_test_log_store_LDADD = $(STORAGE_LIBS) $(TEST_LIBS)
tests_unit_storage_raft_test_member_file_LDADD = $(STORAGE_LIBS) $(TEST_LIBS)
tests_unit_storage_raft_test_membership_rules_LDADD = $(STORAGE_LIBS) $(TEST_LIBS)
tests_unit_storage_raft_test_cluster_SOURCES = tests/unit/storage/raft/test_cluster.c \
	tests/unit/storage/raft/node.c
tests_unit_storage_raft_test_cluster_LDADD = $(STORAGE_LIBS) $(TEST_LIBS)
tests_unit_storage_raft_test_rejoin_LDADD = $(STORAGE_LIBS) $(TEST_LIBS)
tests_unit_storage_state_test_apply_LDADD = $(STORAGE_LIBS) $(TEST_LIBS)
tests_unit_storage_state_test_audit_retention_LDADD = $(STORAGE_LIBS) $(TEST_LIBS)
tests_unit_storage_state_test_backup_LDADD = $(STORAGE_LIBS) $(TEST_LIBS)
tests_unit_storage_state_test_bundle_LDADD = $(STORAGE_LIBS) $(TEST_LIBS)
tests_unit_storage_state_test_bundle_source_LDADD = $(STORAGE_LIBS) $(TEST_LIBS)
tests_unit_storage_state_test_change_feed_LDADD = $(STORAGE_LIBS) $(TEST_LIBS)
tests_unit_storage_state_test_clock_rewind_LDADD = $(STORAGE_LIBS) $(TEST_LIBS)
tests_unit_storage_state_test_command_LDADD = $(STORAGE_LIBS) $(TEST_LIBS)
tests_unit_storage_state_test_data_LDADD = $(STORAGE_LIBS) $(TEST_LIBS)
tests_unit_storage_state_test_delete_LDADD = $(STORAGE_LIBS) $(TEST_LIBS)
tests_unit_storage_state_test_find_LDADD = $(STORAGE_LIBS) $(TEST_LIBS)
tests_unit_storage_state_test_override_LDADD = $(STORAGE_LIBS) $(TEST_LIBS)
tests_unit_storage_state_test_join_tokens_LDADD = $(STORAGE_LIBS) $(TEST_LIBS)
tests_unit_storage_state_test_lease_LDADD = $(STORAGE_LIBS) $(TEST_LIBS)
tests_unit_storage_state_test_precondition_LDADD = $(STORAGE_LIBS) $(TEST_LIBS)
tests_unit_storage_state_test_query_LDADD = $(STORAGE_LIBS) $(TEST_LIBS)
tests_unit_storage_state_test_determinism_LDADD = $(STORAGE_LIBS) $(TEST_LIBS)
tests_unit_storage_state_test_rollout_LDADD = $(STORAGE_LIBS) $(TEST_LIBS)
tests_unit_storage_state_test_scopes_LDADD = $(STORAGE_LIBS) $(TEST_LIBS)
tests_unit_storage_state_test_spec_validate_LDADD = $(STORAGE_LIBS) $(TEST_LIBS)
tests_unit_storage_state_test_watch_LDADD = $(STORAGE_LIBS) $(TEST_LIBS)
