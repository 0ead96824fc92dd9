# Prometheus alerting rules for regentd and regent-agent. Adjust the thresholds
# and durations to your environment. src/base/telemetry.def defines the metrics.
#
# Only the leader exports target and circuit metrics, so those alerts fire once.
groups:
  - name: regent-cluster
    rules:
      - alert: RegentNoLeader
        expr: sum(regent_raft_is_leader) != 1 or absent(regent_raft_is_leader)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The cluster has {{ $value }} leaders instead of one; no decisions are made."
          action: "Run regent cluster status against each controller."
      - alert: RegentTicksStopped
        expr: sum by (kind) (rate(regent_ticks_total[3m])) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No {{ $labels.kind }} tick has been evaluated for several minutes."
          action: "Check the leader's log."
      - alert: RegentMemberBehind
        expr: scalar(max(regent_raft_applied_index)) - regent_raft_applied_index > 10000
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is {{ $value }} Raft entries behind."
          action: "Check the member's disk, network and log."
      # Automatic renewal has happened by the time that 20% of the lifetime is left.
      - alert: RegentCertificateExpiring
        expr: regent_certificate_end_time_seconds - time() < 0.2 * (regent_certificate_end_time_seconds - regent_certificate_start_time_seconds)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}."
          action: "Issue a new certificate into its --pki-dir with regent pki issue."
      # With one of three members down, the next failure loses the quorum. The
      # alert fires if no controller can reach the member.
      - alert: RegentMemberDown
        expr: max by (member) (regent_member_up) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Member {{ $labels.member }} is down, or its connections are rejected."
          action: "Run regent cluster status and check the member's log."
      - alert: RegentMemberHashMismatch
        expr: min by (member) (regent_member_hash_mismatch) == 1
        labels: {severity: critical}
        annotations:
          summary: "The state hash of member {{ $labels.member }} differs from the other members'."
          action: "The member resynchronizes automatically if a majority agrees. Run regent cluster status."
      - alert: RegentMemberRejoining
        expr: max by (member) (regent_member_rejoining) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Member {{ $labels.member }} is still resynchronizing and does not vote."
          action: "Check the member's log for the peers that it is waiting for."
      - alert: RegentClockSkew
        expr: min by (member) (abs(regent_member_clock_offset_seconds)) > 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The clock of member {{ $labels.member }} is off by {{ $value | humanize }} s."
          action: "Check NTP on that host."
      - alert: RegentStateFull
        expr: regent_state_bytes / regent_state_max_bytes > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The state database of {{ $labels.instance }} is almost full; new objects will be rejected."
          action: "Delete unused objects, or raise --db-max-size on all controllers."
      - alert: RegentDiskFull
        expr: regent_disk_free_bytes < 1e9
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has less than 1 GB of free disk space; the controller exits when the disk is full."
          action: "Free space on the file system of its --data-dir."
      - alert: RegentMetricsDropped
        expr: increase(regent_metric_updates_dropped_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has reached its series limit and drops metric updates."
  - name: regent-policy
    rules:
      # An undefined result is normal: an idle target keeps its size.
      - alert: RegentEvaluationsFailing
        expr: sum by (kind, reason) (rate(regent_evaluation_failures_total{reason!="undefined"}[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Policy evaluations are failing ({{ $labels.kind }}, {{ $labels.reason }}); the last decisions are kept."
          action: "Run regent decisions, then regent explain target KEY."
      # Above 0.5 s per tick, a region's objects are spread over several ticks.
      - alert: RegentEvaluationSlow
        expr: sum by (region, kind) (rate(regent_evaluation_seconds_total[5m])) / on (kind) group_left sum by (kind) (rate(regent_ticks_total[5m])) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The policy of {{ $labels.region }} uses {{ $value | humanizeDuration }} of CPU time per {{ $labels.kind }} tick."
          action: "Profile the bundle with regent bench, or run regent bundle rollback."
      - alert: RegentQueriesFailing
        expr: sum by (result) (rate(regent_queries_total{result=~"failed|many"}[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Prometheus queries of targets return no usable result ({{ $labels.result }})."
          action: "Check the query in the target's spec. If the result is 'many', aggregate it to one series."
      - alert: RegentDocumentStale
        expr: increase(regent_document_pulls_total{result="failed"}[30m]) > 0 unless on (document) increase(regent_document_pulls_total{result="ok"}[30m]) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Document {{ $labels.document }} cannot be fetched; the last good version is used."
          action: "Run regent data list."
      - alert: RegentChangeHeld
        expr: max by (region) (regent_changes_held) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A document or polled bundle of region {{ $labels.region }} is held and waits for approval."
          action: "Run regent status."
      - alert: RegentBundleStale
        expr: increase(regent_bundle_pulls_total{result="failed"}[30m]) > 0 unless on (region) increase(regent_bundle_pulls_total{result="ok"}[30m]) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The bundle of {{ $labels.region }} cannot be fetched or is rejected; the last good version stays active."
          action: "Run regent bundle source list."
  - name: regent-targets
    rules:
      - alert: RegentTargetStuck
        expr: regent_target_stuck == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Target {{ $labels.target }} is not converging on its desired replicas."
          action: "Check the hook and the log of the actuator's agent."
      - alert: RegentTargetMetricsMissing
        expr: regent_target_missing_metrics > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Metrics of {{ $labels.target }} are missing or stale, so it cannot scale in."
          action: "Run regent explain target {{ $labels.target }}, and check the source that it names."
      - alert: RegentTargetLeaseMissing
        expr: regent_target_lease_missing == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No live agent is allowed to scale {{ $labels.target }}."
          action: "Run regent agent list. An agent with matching labels and a hook must be running."
      - alert: RegentDuplicateAgentID
        expr: max by (region, agent) (regent_agent_duplicate_id) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Two processes use the agent ID {{ $labels.agent }}; one of them does not scale its targets."
          action: "Give each agent a unique --id."
      # Only the leader exports this metric. The range bridges a leader change.
      - alert: RegentRolloutFailed
        expr: max by (region) (max_over_time(regent_rollout_needs_attention{reason="failed"}[2m])) == 1
        labels: {severity: warning}
        annotations:
          summary: "A policy rollout in {{ $labels.region }} failed and was stopped."
          action: "Run regent rollout status. Push a corrected version, or approve or abort this one."
      - alert: RegentRolloutInconclusive
        expr: max by (region) (max_over_time(regent_rollout_needs_attention{reason="inconclusive"}[2m])) == 1
        labels: {severity: warning}
        annotations:
          summary: "A policy rollout in {{ $labels.region }} lacks evidence and needs a decision."
          action: "Run regent rollout status, then regent rollout approve or abort."
      - alert: RegentRolloutRolledBack
        expr: max by (region) (max_over_time(regent_rollout_needs_attention{reason="rolled_back"}[2m])) == 1
        labels: {severity: warning}
        annotations:
          summary: "A promoted policy in {{ $labels.region }} caused a regression and was rolled back."
          action: "Run regent rollout status, and check the affected services."
      - alert: RegentTargetUnobserved
        expr: regent_target_desired_replicas unless on (target) regent_target_observed_replicas
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "No agent reports the replicas of {{ $labels.target }}."
      - alert: RegentTargetScaleOutLimited
        expr: regent_target_proposed_replicas > regent_target_desired_replicas
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A guard keeps {{ $labels.target }} below the proposed {{ $value }} replicas."
          action: "Run regent explain target {{ $labels.target }}."
      # Aggregated to one alert per region.
      - alert: RegentTargetAnomaly
        expr: count by (region) (label_replace(regent_target_anomaly == 1, "region", "$1", "target", "([^/]+)/.*"))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Targets in {{ $labels.region }} that are far from their baseline for this hour: {{ $value }}."
          action: "Run regent status."
      - alert: RegentTargetOverridden
        expr: regent_target_limited{guard="override"} == 1
        for: 4h
        labels: {severity: info}
        annotations:
          summary: "Target {{ $labels.target }} has had an override for more than 4 hours."
          action: "If the override is no longer needed, run regent target resume {{ $labels.target }}."
      - alert: RegentTargetFrozen
        expr: regent_target_frozen == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "An open circuit has blocked scale-in of {{ $labels.target }} for an hour."
      - alert: RegentTargetCoverageLow
        expr: regent_target_coverage_ratio < 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Fewer than half of the agents of {{ $labels.target }} report."
  - name: regent-circuits
    rules:
      # An incident includes the half-open periods. The range and the aggregation keep
      # it one alert when another controller becomes the leader.
      - alert: RegentCircuitOpen
        expr: max without (instance, pod) (max_over_time(regent_circuit_incident_duration_seconds[2m])) >= 60
        labels: {severity: critical}
        annotations:
          summary: "Circuit {{ $labels.circuit }} is open or half-open."
          action: "Run regent explain circuit {{ $labels.circuit }}."
      # Agents react before the controllers do; that is part of the same incident.
      - alert: RegentLocalCircuitOpen
        expr: count by (circuit) (increase(regent_agent_local_opens_total[10m]) > 0) unless on (circuit) max_over_time(regent_circuit_incident_duration_seconds[12m])
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The local breaker for circuit {{ $labels.circuit }} opened on {{ $value }} of its agents."
          action: "Run regent explain circuit {{ $labels.circuit }}."
      - alert: RegentCircuitFlapping
        expr: sum without (instance, pod) (increase(regent_circuit_incidents_total[1h])) > 5
        labels: {severity: warning}
        annotations:
          summary: "Circuit {{ $labels.circuit }} closed and tripped again more than 5 times in an hour."
      - alert: RegentCircuitSheddingIneffective
        expr: regent_circuit_shedding_ineffective == 1 unless on (circuit) regent_circuit_incident_duration_seconds
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Calls through circuit {{ $labels.circuit }} are failing, and shedding load did not help."
          action: "Run regent explain circuit {{ $labels.circuit }}."
      - alert: RegentCircuitOverridden
        expr: regent_circuit_mode{regent_circuit_mode=~"forced_.*"} == 1
        for: 4h
        labels: {severity: info}
        annotations:
          summary: "Circuit {{ $labels.circuit }} has had an override for more than 4 hours."
          action: "If the override is no longer needed, run regent circuit release {{ $labels.circuit }}."
      - alert: RegentCircuitProbesUnused
        expr: regent_circuit_permits_used == 0 and regent_circuit_permits > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Circuit {{ $labels.circuit }} is half-open, but no probe has completed."
      - alert: RegentCircuitCoverageLow
        expr: regent_circuit_coverage_ratio < 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Fewer than half of the agents of circuit {{ $labels.circuit }} report, so it cannot open."
  - name: regent-agents
    rules:
      - alert: RegentOutcomesDropped
        expr: rate(regent_agent_outcomes_dropped_total[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is dropping outcomes that applications report."
      - alert: RegentHookFailing
        expr: sum by (target, instance) (increase(regent_agent_hook_runs_total{result!="ok"}[10m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The hook for {{ $labels.target }} is failing on {{ $labels.instance }}."
  - name: regent-decision-log
    rules:
      - alert: RegentDecisionLogEventsLost
        expr: increase(regent_decision_log_events_total{result="lost"}[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is losing decision log events; its log has the reason."
