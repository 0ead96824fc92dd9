# Alerts on what regentd and regent-agent say at /metrics. Times and bounds are
# to be fitted; names are those of src/base/telemetry.def, which a test checks.
#
# Only the controller that leads speaks of targets and circuits, so that no
# alert fires twice.
groups:
  - name: regent-cluster
    rules:
      - alert: RegentNoLeader
        expr: sum(regent_raft_is_leader) != 1 or absent(regent_raft_is_leader)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} controllers lead: nothing is decided"
          do: "regent cluster status, at each controller"
      - alert: RegentTicksStopped
        expr: sum by (kind) (rate(regent_ticks_total[3m])) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "no {{ $labels.kind }} tick was evaluated for minutes"
          do: "the log of the controller that leads"
      - alert: RegentMemberBehind
        expr: scalar(max(regent_raft_applied_index)) - regent_raft_applied_index > 10000
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is {{ $value }} entries behind"
          do: "its disk, its network, its log"
      # A fifth of its life is left: whoever renews by himself has done so.
      - alert: RegentCertificateExpiring
        expr: regent_certificate_end_time_seconds - time() < 0.2 * (regent_certificate_end_time_seconds - regent_certificate_start_time_seconds)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "the certificate of {{ $labels.instance }} ends in {{ $value | humanizeDuration }}: nobody will hear it then"
          do: "regent pki issue, into the folder that its --pki-dir names"
      # One lost member of three is one fault before the end. Each controller
      # speaks of the others: what all of them say is true of that member.
      - alert: RegentMemberDown
        expr: max by (member) (regent_member_up) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "member {{ $labels.member }} is away, or refused"
          do: "regent cluster status; its log"
      - alert: RegentMemberHashMismatch
        expr: min by (member) (regent_member_hash_mismatch) == 1
        labels: {severity: critical}
        annotations:
          summary: "the state of member {{ $labels.member }} is not that of others"
          do: "it begins anew by itself where a majority agrees; regent cluster status"
      - alert: RegentMemberRejoining
        expr: max by (member) (regent_member_rejoining) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "member {{ $labels.member }} does not vote: it learns everything again"
          do: "its log says for whom it waits"
      - alert: RegentClockSkew
        expr: min by (member) (abs(regent_member_clock_offset_seconds)) > 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "the clock of member {{ $labels.member }} is off by {{ $value }} s"
          do: "the time service of that machine"
      - alert: RegentStateFull
        expr: regent_state_bytes / regent_state_max_bytes > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: new objects will soon be refused"
          do: "delete what is not needed, or a larger --db-max-size at all controllers"
      - alert: RegentDiskFull
        expr: regent_disk_free_bytes < 1e9
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: a full disk ends the controller"
          do: "room on the disk of its directory"
      - alert: RegentMetricsDropped
        expr: increase(regent_metric_updates_dropped_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has more series than it may"
  - name: regent-policy
    rules:
      # Undefined is an answer: a target without calls keeps its size all night.
      - alert: RegentEvaluationsFailing
        expr: sum by (kind, reason) (rate(regent_evaluation_failures_total{reason!="undefined"}[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "policies give no usable answer ({{ $labels.kind }}, {{ $labels.reason }}): what was decided stays"
          do: "regent decisions; regent explain target KEY"
      # Behind half a second a tick, a region's objects are decided in turns.
      - alert: RegentEvaluationSlow
        expr: sum by (region, kind) (rate(regent_evaluation_seconds_total[5m])) / on (kind) group_left sum by (kind) (rate(regent_ticks_total[5m])) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "the policy of {{ $labels.region }} computes for {{ $value | humanizeDuration }} in each {{ $labels.kind }} tick"
          do: "regent bench, with the region's bundle; regent bundle rollback"
      - alert: RegentQueriesFailing
        expr: sum by (answer) (rate(regent_queries_total{answer=~"failed|many"}[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "queries of targets have no answer ({{ $labels.answer }})"
          do: "the query in the target's specification; many: aggregate it"
      - alert: RegentDocumentStale
        expr: increase(regent_document_pulls_total{result="failed"}[30m]) > 0 unless on (document) increase(regent_document_pulls_total{result="ok"}[30m]) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "document {{ $labels.document }} could not be pulled; the last good one is used"
          do: "regent data list"
      - alert: RegentBundleStale
        expr: increase(regent_bundle_pulls_total{result="failed"}[30m]) > 0 unless on (region) increase(regent_bundle_pulls_total{result="ok"}[30m]) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "the bundle of {{ $labels.region }} could not be pulled, or is refused; the last good one decides"
          do: "regent bundle source set"
  - name: regent-targets
    rules:
      - alert: RegentTargetStuck
        expr: regent_target_stuck == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.target }} does not follow its decision"
          do: "the actuator's agent: its hook, its log"
      - alert: RegentTargetLeaseMissing
        expr: regent_target_lease_missing == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "no agent that is heard may set {{ $labels.target }}"
          do: "regent agent list: one with the labels and a hook is due"
      - alert: RegentDuplicateAgentID
        expr: max by (agent) (regent_agent_duplicate_id) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "two processes have the agent id {{ $labels.agent }}, and one of them sets nothing"
          do: "give each agent its own --id"
      - alert: RegentTargetUnobserved
        expr: regent_target_desired_replicas unless on (target) regent_target_observed_replicas
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "nobody reports the replicas of {{ $labels.target }}"
      - alert: RegentTargetScaleOutLimited
        expr: regent_target_proposed_replicas > regent_target_desired_replicas
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.target }}: the policy asks for {{ $value }}, a guard gives fewer"
          do: "regent explain target {{ $labels.target }}"
      # One alert for a region, however many they are.
      - alert: RegentTargetAnomaly
        expr: count by (region) (label_replace(regent_target_anomaly == 1, "region", "$1", "target", "([^/]+)/.*"))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "targets of {{ $labels.region }} that are far from what they had at this hour of the last days: {{ $value }}"
          do: "regent status"
      - alert: RegentTargetOverridden
        expr: regent_target_limited{guard="override"} == 1
        for: 4h
        labels: {severity: info}
        annotations:
          summary: "an operator holds {{ $labels.target }} since hours"
          do: "regent status; regent target resume {{ $labels.target }}"
      - alert: RegentTargetFrozen
        expr: regent_target_frozen == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "an open circuit keeps {{ $labels.target }} from scale-in for an hour"
      - alert: RegentTargetCoverageLow
        expr: regent_target_coverage_ratio < 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "of the agents of {{ $labels.target }} less than half report"
  - name: regent-circuits
    rules:
      # It is half open every few seconds, to see whether calls go well again.
      - alert: RegentCircuitOpen
        expr: max_over_time(regent_circuit_state{regent_circuit_state="open"}[2m]) == 1 unless ignoring (regent_circuit_state) regent_circuit_state{regent_circuit_state="closed"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "circuit {{ $labels.circuit }} is open"
          do: "regent explain circuit {{ $labels.circuit }}"
      - alert: RegentLocalCircuitOpen
        expr: increase(regent_agent_local_opens_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "an agent ({{ $labels.instance }}) opened circuit {{ $labels.circuit }} for itself alone"
          do: "regent explain circuit {{ $labels.circuit }}"
      - alert: RegentCircuitFlapping
        expr: increase(regent_circuit_opens_total[1h]) > 5
        labels: {severity: warning}
        annotations:
          summary: "circuit {{ $labels.circuit }} opened {{ $value }} times in an hour"
      - alert: RegentCircuitSheddingIneffective
        expr: regent_circuit_shedding_ineffective == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "calls of circuit {{ $labels.circuit }} fail, and denying some did not help: load is not the reason"
          do: "regent explain circuit {{ $labels.circuit }}"
      - alert: RegentCircuitOverridden
        expr: regent_circuit_mode{regent_circuit_mode=~"forced_.*"} == 1
        for: 4h
        labels: {severity: info}
        annotations:
          summary: "an operator holds circuit {{ $labels.circuit }} since hours"
          do: "regent status; regent circuit release {{ $labels.circuit }}"
      - alert: RegentCircuitProbesUnused
        expr: regent_circuit_permits_used == 0 and regent_circuit_permits > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "circuit {{ $labels.circuit }} is half open, and no probe is answered"
      - alert: RegentCircuitCoverageLow
        expr: regent_circuit_coverage_ratio < 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "of the agents of circuit {{ $labels.circuit }} less than half report: it cannot open"
  - name: regent-agents
    rules:
      - alert: RegentOutcomesDropped
        expr: rate(regent_agent_outcomes_dropped_total[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} drops outcomes that applications report"
      - alert: RegentHookFailing
        expr: sum by (target, instance) (increase(regent_agent_hook_runs_total{result!="ok"}[10m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "the hook of {{ $labels.target }} fails at {{ $labels.instance }}"
  - name: regent-decision-log
    rules:
      - alert: RegentDecisionLogEventsLost
        expr: increase(regent_decision_log_events_total{result="lost"}[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} loses events of its decision log: its own log says why"
