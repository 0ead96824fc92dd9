# Prometheus alerting rules for regentd and regent-agent. Adjust the thresholds
# and durations to your environment. src/base/telemetry.def defines the metrics.
#
# Only the leader exports target and circuit metrics, so those alerts fire once.
# The runbook URLs point to the installed manual: see `regent help monitoring`.
groups:
  - name: regent-health
    rules:
      # The leader's problems, as in regent status. The range bridges a leader change.
      # A rule below with the same `type` takes precedence, because it names the object.
      - alert: RegentProblem
        expr: max by (type, severity) (max_over_time((regent_problems{severity!="info"} and on (instance) regent_raft_is_leader == 1)[1m:15s])) > 0 unless on (type) ALERTS{alertname=~"Regent.+",alertname!="RegentProblem"}
        for: 2m
        annotations:
          summary: "Regent reports {{ $labels.type }} (count: {{ $value }})."
          description: "Run regent status for the affected objects, the cause and the remedy."
          runbook_url: "file:///usr/share/doc/regent/manual.html#runbooks/{{ $labels.type }}"
  - name: regent-cluster
    rules:
      - alert: RegentNoLeader
        expr: sum(regent_raft_is_leader) != 1 or absent(regent_raft_is_leader)
        for: 1m
        labels: {severity: critical, type: no_leader}
        annotations:
          summary: "The cluster has {{ $value }} leaders instead of one; no decisions are made."
          description: "Agents keep enforcing their cached state. Run regent cluster status against each controller."
          runbook_url: "file:///usr/share/doc/regent/manual.html#runbooks/no_leader"
      # Automatic renewal has happened by the time that 20% of the lifetime is left.
      - alert: RegentCertificateExpiring
        expr: regent_certificate_end_time_seconds - time() < 0.2 * (regent_certificate_end_time_seconds - regent_certificate_start_time_seconds)
        for: 5m
        labels: {severity: warning, type: certificate_expiring}
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}."
          description: "Its connections are refused once it expires. regent status says how to replace it."
          runbook_url: "file:///usr/share/doc/regent/manual.html#runbooks/certificate_expiring"
      # With one of three members down, the next failure loses the quorum. The
      # alert fires if no controller can reach the member.
      - alert: RegentMemberDown
        expr: max by (member) (regent_member_up) == 0
        for: 2m
        labels: {severity: warning, type: member_down}
        annotations:
          summary: "Member {{ $labels.member }} is down, or its connections are rejected."
          description: "With one of three down, the next failure loses the quorum. Run regent cluster status and check the member's log."
          runbook_url: "file:///usr/share/doc/regent/manual.html#runbooks/member_down"
      - alert: RegentMetricsDropped
        expr: increase(regent_metric_updates_dropped_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has reached its series limit and drops metric updates."
          description: "Its /metrics is incomplete, so alerts on single objects may not fire. Decisions are not affected."
          runbook_url: "file:///usr/share/doc/regent/manual.html#runbooks/regentmetricsdropped"
  - name: regent-policy
    rules:
      # Above 0.5 s per tick, a region's objects are spread over several ticks.
      - alert: RegentEvaluationSlow
        expr: sum by (region, kind) (rate(regent_evaluation_seconds_total[5m])) / on (kind) group_left sum by (kind) (rate(regent_ticks_total[5m])) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The policy of {{ $labels.region }} uses {{ $value | humanizeDuration }} of CPU time per {{ $labels.kind }} tick."
          description: "Above 500 ms, its objects are evaluated in turns, so their decisions are late. Profile the bundle with regent bench, or run regent bundle rollback."
          runbook_url: "file:///usr/share/doc/regent/manual.html#runbooks/regentevaluationslow"
      # The range and the aggregation keep it one alert when another controller becomes the leader.
      - alert: RegentPolicyWarning
        expr: max without (instance, pod) (max_over_time(regent_policy_warnings[2m])) > 0
        labels: {severity: warning, type: policy_warning}
        annotations:
          summary: "A warn rule matches {{ $labels.object }}."
          description: "Run regent status for the rule and its reason."
          runbook_url: "file:///usr/share/doc/regent/manual.html#runbooks/policy_warning"
  - name: regent-targets
    rules:
      - alert: RegentTargetStuck
        expr: regent_target_stuck == 1
        for: 2m
        labels: {severity: critical, type: target_stuck}
        annotations:
          summary: "Target {{ $labels.target }} is not converging on its desired replicas."
          description: "The service may lack capacity. Check the hook and the log of the actuator's agent."
          runbook_url: "file:///usr/share/doc/regent/manual.html#runbooks/target_stuck"
      - alert: RegentTargetMetricsMissing
        expr: regent_target_missing_metrics > 0
        for: 2m
        labels: {severity: warning, type: metrics_lost}
        annotations:
          summary: "Metrics of {{ $labels.target }} are missing or stale, so it cannot scale in."
          description: "Scale-in is blocked, and a rise in load may go unnoticed. Run regent explain target {{ $labels.target }}, and check the source that it names."
          runbook_url: "file:///usr/share/doc/regent/manual.html#runbooks/metrics_lost"
      - alert: RegentTargetLeaseMissing
        expr: regent_target_lease_missing == 1
        for: 2m
        labels: {severity: warning, type: actuator_missing}
        annotations:
          summary: "No live agent is allowed to scale {{ $labels.target }}."
          description: "Decisions are not applied. Run regent cluster agent list. The agent that the actuator names, or one with matching labels and a hook, must be running."
          runbook_url: "file:///usr/share/doc/regent/manual.html#runbooks/actuator_missing"
      # Only the leader exports this metric. The range bridges a leader change.
      - alert: RegentRolloutFailed
        expr: max by (scope) (max_over_time(regent_rollout_needs_attention{reason="failed"}[2m])) == 1
        labels: {severity: warning, type: rollout_stopped}
        annotations:
          summary: "A policy rollout in {{ $labels.scope }} failed and was stopped."
          description: "The new version is not the active one. Run regent rollout status. Push a corrected version, or approve or abort this one."
          runbook_url: "file:///usr/share/doc/regent/manual.html#runbooks/rollout_stopped"
      - alert: RegentRolloutInconclusive
        expr: max by (scope) (max_over_time(regent_rollout_needs_attention{reason="inconclusive"}[2m])) == 1
        labels: {severity: warning, type: rollout_stopped}
        annotations:
          summary: "A policy rollout in {{ $labels.scope }} lacks evidence and needs a decision."
          description: "The new version is not the active one. Run regent rollout status, then regent rollout approve or abort."
          runbook_url: "file:///usr/share/doc/regent/manual.html#runbooks/rollout_stopped"
      - alert: RegentRolloutRolledBack
        expr: max by (scope) (max_over_time(regent_rollout_needs_attention{reason="rolled_back"}[2m])) == 1
        labels: {severity: warning, type: rollout_stopped}
        annotations:
          summary: "A promoted policy in {{ $labels.scope }} caused a regression and was rolled back."
          description: "The new version is not the active one. Run regent rollout status, and check the affected services."
          runbook_url: "file:///usr/share/doc/regent/manual.html#runbooks/rollout_stopped"
      - alert: RegentTargetScaleOutLimited
        expr: regent_target_proposed_replicas > regent_target_desired_replicas
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A guard keeps {{ $labels.target }} below the proposed {{ $value }} replicas."
          description: "The service may lack capacity. Run regent explain target {{ $labels.target }}."
          runbook_url: "file:///usr/share/doc/regent/manual.html#runbooks/regenttargetscaleoutlimited"
      - alert: RegentTargetOverridden
        expr: regent_target_limited{guard="override"} == 1
        for: 4h
        labels: {severity: info, type: override}
        annotations:
          summary: "Target {{ $labels.target }} has had an override for more than 4 hours."
          description: "The object does not react to load or failures. If the override is no longer needed, run regent target release {{ $labels.target }}."
          runbook_url: "file:///usr/share/doc/regent/manual.html#runbooks/override"
      - alert: RegentTargetFrozen
        expr: regent_target_frozen == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "An open circuit has blocked scale-in of {{ $labels.target }} for an hour."
          description: "The target keeps replicas that may be idle."
          runbook_url: "file:///usr/share/doc/regent/manual.html#runbooks/regenttargetfrozen"
  - name: regent-circuits
    rules:
      # An incident includes the half-open periods. The range and the aggregation keep
      # it one alert when another controller becomes the leader.
      - alert: RegentCircuitOpen
        expr: max without (instance, pod) (max_over_time(regent_circuit_incident_duration_seconds[2m])) >= 60
        labels: {severity: critical, type: circuit_open}
        annotations:
          summary: "Circuit {{ $labels.circuit }} is open or half-open."
          description: "Callers fail fast, or use their fallback. Run regent explain circuit {{ $labels.circuit }}."
          runbook_url: "file:///usr/share/doc/regent/manual.html#runbooks/circuit_open"
      # Agents react before the controllers do; that is part of the same incident.
      - alert: RegentLocalCircuitOpen
        expr: count by (circuit) (increase(regent_agent_local_opens_total[10m]) > 0) unless on (circuit) max_over_time(regent_circuit_incident_duration_seconds[12m])
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The local breaker for circuit {{ $labels.circuit }} opened on {{ $value }} of its agents."
          description: "Calls from those nodes were rejected. Run regent explain circuit {{ $labels.circuit }}."
          runbook_url: "file:///usr/share/doc/regent/manual.html#runbooks/regentlocalcircuitopen"
      - alert: RegentCircuitFlapping
        expr: sum without (instance, pod) (increase(regent_circuit_incidents_total[1h])) > 5
        labels: {severity: warning}
        annotations:
          summary: "Circuit {{ $labels.circuit }} closed and tripped again more than 5 times in an hour."
          description: "Callers see repeated bursts of errors."
          runbook_url: "file:///usr/share/doc/regent/manual.html#runbooks/regentcircuitflapping"
      - alert: RegentCircuitSheddingIneffective
        expr: regent_circuit_shedding_ineffective == 1 unless on (circuit) regent_circuit_incident_duration_seconds
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Calls through circuit {{ $labels.circuit }} are failing, and shedding load did not help."
          description: "The circuit admits calls again, so callers see the errors. Run regent explain circuit {{ $labels.circuit }}."
          runbook_url: "file:///usr/share/doc/regent/manual.html#runbooks/regentcircuitsheddingineffective"
      - alert: RegentCircuitOverridden
        expr: regent_circuit_mode{regent_circuit_mode=~"forced_.*"} == 1
        for: 4h
        labels: {severity: info, type: override}
        annotations:
          summary: "Circuit {{ $labels.circuit }} has had an override for more than 4 hours."
          description: "The object does not react to load or failures. If the override is no longer needed, run regent circuit release {{ $labels.circuit }}."
          runbook_url: "file:///usr/share/doc/regent/manual.html#runbooks/override"
      - alert: RegentCircuitProbesUnused
        expr: regent_circuit_permits_used == 0 and regent_circuit_permits > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Circuit {{ $labels.circuit }} is half-open, but no probe has completed."
          description: "It has no evidence for closing."
          runbook_url: "file:///usr/share/doc/regent/manual.html#runbooks/regentcircuitprobesunused"
      - alert: RegentCircuitCoverageLow
        expr: regent_circuit_coverage_ratio < 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Fewer than half of the agents of circuit {{ $labels.circuit }} report, so it cannot open."
          description: "The controllers cannot open it. Local breakers still work."
          runbook_url: "file:///usr/share/doc/regent/manual.html#runbooks/regentcircuitcoveragelow"
  - name: regent-agents
    rules:
      - alert: RegentOutcomesDropped
        expr: rate(regent_agent_outcomes_dropped_total[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is dropping outcomes that applications report."
          description: "Circuits judge an incomplete sample."
          runbook_url: "file:///usr/share/doc/regent/manual.html#runbooks/regentoutcomesdropped"
  - name: regent-decision-log
    rules:
      - alert: RegentDecisionLogEventsLost
        expr: increase(regent_decision_log_events_total{result="lost"}[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is losing decision log events; its log has the reason."
          description: "The collector's record has gaps."
          runbook_url: "file:///usr/share/doc/regent/manual.html#runbooks/regentdecisionlogeventslost"
