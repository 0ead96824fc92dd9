# Unit tests for the alerting rules. Run: promtool test rules regent.rules.test.yml
rule_files: [regent.rules.yml]
evaluation_interval: 30s
tests:
  - interval: 30s
    input_series:
      - {series: 'regent_raft_is_leader{instance="a"}', values: "1x20"}
      - {series: 'regent_raft_is_leader{instance="b"}', values: "0x4 1x4 0x12"}
    alert_rule_test:
      - {eval_time: 2m, alertname: RegentNoLeader, exp_alerts: []}
      - eval_time: 4m
        alertname: RegentNoLeader
        exp_alerts:
          - exp_labels: {severity: critical, type: no_leader}
            exp_annotations:
              summary: "The cluster has 2 leaders instead of one; no decisions are made."
              description: "Agents keep enforcing their cached state. Run regent cluster status against each controller."
              runbook_url: "file:///usr/share/doc/regent/manual.html#runbooks/no_leader"
      - {eval_time: 8m, alertname: RegentNoLeader, exp_alerts: []}
  - interval: 1m
    input_series:
      # The test clock starts at 0.
      - {series: 'regent_certificate_start_time_seconds{instance="a"}', values: "0x60"}
      - {series: 'regent_certificate_end_time_seconds{instance="a"}', values: "3000x60"}
      - {series: 'regent_certificate_start_time_seconds{instance="b"}', values: "0x60"}
      - {series: 'regent_certificate_end_time_seconds{instance="b"}', values: "9000x60"}
    alert_rule_test:
      - {eval_time: 40m, alertname: RegentCertificateExpiring, exp_alerts: []}
      - eval_time: 48m
        alertname: RegentCertificateExpiring
        exp_alerts:
          - exp_labels: {severity: warning, type: certificate_expiring, instance: a}
            exp_annotations:
              summary: "The certificate of a expires in 2m 0s."
              description: "Its connections are refused once it expires. regent status says how to replace it."
              runbook_url: "file:///usr/share/doc/regent/manual.html#runbooks/certificate_expiring"
  - interval: 1m
    input_series:
      - {series: 'regent_member_up{instance="a",member="3"}', values: "1x5 0x10"}
      - {series: 'regent_member_up{instance="b",member="3"}', values: "1x5 0x10"}
      - {series: 'regent_member_up{instance="b",member="1"}', values: "1x15"}
    alert_rule_test:
      - {eval_time: 5m, alertname: RegentMemberDown, exp_alerts: []}
      - eval_time: 9m
        alertname: RegentMemberDown
        exp_alerts:
          - exp_labels: {severity: warning, type: member_down, member: "3"}
            exp_annotations:
              summary: "Member 3 is down, or its connections are rejected."
              description: "With one of three down, the next failure loses the quorum. Run regent cluster status and check the member's log."
              runbook_url: "file:///usr/share/doc/regent/manual.html#runbooks/member_down"
  - interval: 1m
    input_series:
      - {series: 'regent_target_stuck{target="a"}', values: "1x10"}
      - {series: 'regent_target_stuck{target="b"}', values: "0x10"}
      - {series: 'regent_target_missing_metrics{target="a"}', values: "2x10"}
      - {series: 'regent_target_missing_metrics{target="b"}', values: "_x3 1 stale"}
      - {series: 'regent_target_lease_missing{target="a"}', values: "1x10"}
      - {series: 'regent_target_lease_missing{target="b"}', values: "0x10"}
      - {series: 'regent_target_limited{target="a",guard="override"}', values: "1x300"}
      - series: 'regent_circuit_mode{circuit="s",regent_circuit_mode="observe"}'
        values: "1x300"
      - series: 'regent_circuit_shedding_ineffective{circuit="q"}'
        values: "_x5 1x10"
      - series: 'regent_agent_local_opens_total{circuit="p",instance="n1"}'
        values: "0x3 1x300"
    alert_rule_test:
      - eval_time: 5m
        alertname: RegentTargetStuck
        exp_alerts:
          - exp_labels: {severity: critical, type: target_stuck, target: a}
            exp_annotations:
              summary: "Target a is not converging on its desired replicas."
              description: "The service may lack capacity. Check the hook and the log of the actuator's agent."
              runbook_url: "file:///usr/share/doc/regent/manual.html#runbooks/target_stuck"
      - eval_time: 5m
        alertname: RegentTargetMetricsMissing
        exp_alerts:
          - exp_labels: {severity: warning, type: metrics_lost, target: a}
            exp_annotations:
              summary: "Metrics of a are missing or stale, so it cannot scale in."
              description: "Scale-in is blocked, and a rise in load may go unnoticed. Run regent explain target a, and check the source that it names."
              runbook_url: "file:///usr/share/doc/regent/manual.html#runbooks/metrics_lost"
      - eval_time: 5m
        alertname: RegentTargetLeaseMissing
        exp_alerts:
          - exp_labels: {severity: warning, type: actuator_missing, target: a}
            exp_annotations:
              summary: "No live agent is allowed to scale a."
              description: "Decisions are not applied. Run regent cluster agent list. The agent that the actuator names, or one with matching labels and a hook, must be running."
              runbook_url: "file:///usr/share/doc/regent/manual.html#runbooks/actuator_missing"
      - {eval_time: 1h, alertname: RegentTargetOverridden, exp_alerts: []}
      - eval_time: 4h30m
        alertname: RegentTargetOverridden
        exp_alerts:
          - exp_labels: {severity: info, type: override, target: a, guard: override}
            exp_annotations:
              summary: "Target a has had an override for more than 4 hours."
              description: "The object does not react to load or failures. If the override is no longer needed, run regent target release a."
              runbook_url: "file:///usr/share/doc/regent/manual.html#runbooks/override"
      - {eval_time: 290m, alertname: RegentCircuitOverridden, exp_alerts: []}
      - {eval_time: 5m, alertname: RegentCircuitSheddingIneffective, exp_alerts: []}
      - eval_time: 9m
        alertname: RegentCircuitSheddingIneffective
        exp_alerts:
          - exp_labels: {severity: warning, circuit: q}
            exp_annotations:
              summary: "Calls through circuit q are failing, and shedding load did not help."
              description: "The circuit admits calls again, so callers see the errors. Run regent explain circuit q."
              runbook_url: "file:///usr/share/doc/regent/manual.html#runbooks/regentcircuitsheddingineffective"
      - {eval_time: 2m, alertname: RegentLocalCircuitOpen, exp_alerts: []}
      - eval_time: 5m
        alertname: RegentLocalCircuitOpen
        exp_alerts:
          - exp_labels: {severity: warning, circuit: p}
            exp_annotations:
              summary: "The local breaker for circuit p opened on 1 of its agents."
              description: "Calls from those nodes were rejected. Run regent explain circuit p."
              runbook_url: "file:///usr/share/doc/regent/manual.html#runbooks/regentlocalcircuitopen"
      - {eval_time: 20m, alertname: RegentLocalCircuitOpen, exp_alerts: []}
  - interval: 1m
    input_series:
      - series: 'regent_ticks_total{kind="scale"}'
        values: "0+6x60"
      - series: 'regent_evaluation_seconds_total{region="eu",kind="scale"}'
        values: "0+0.6x20 12+3x40"
      - series: 'regent_evaluation_seconds_total{region="us",kind="scale"}'
        values: "0+0.6x60"
    alert_rule_test:
      - {eval_time: 20m, alertname: RegentEvaluationSlow, exp_alerts: []}
      - eval_time: 50m
        alertname: RegentEvaluationSlow
        exp_alerts:
          - exp_labels: {severity: warning, region: eu, kind: scale}
            exp_annotations:
              summary: "The policy of eu uses 500ms of CPU time per scale tick."
              description: "Above 500 ms, its objects are evaluated in turns, so their decisions are late. Profile the bundle with regent bench, or run regent bundle rollback."
              runbook_url: "file:///usr/share/doc/regent/manual.html#runbooks/regentevaluationslow"
  # p is down from minute 2 to 22, with failed probes, local reactions and a new leader.
  # f has many short incidents.
  - interval: 1m
    input_series:
      - {series: 'regent_circuit_incident_duration_seconds{circuit="p",instance="1"}', values: "_x2 0+60x7 stale"}
      - {series: 'regent_circuit_incident_duration_seconds{circuit="p",instance="2"}', values: "_x11 540+60x10 stale"}
      - {series: 'regent_circuit_state{circuit="p",regent_circuit_state="half_open"}', values: "0x4 1x16 0x9"}
      - {series: 'regent_circuit_incidents_total{circuit="p",instance="1"}', values: "0 0 1x7 stale"}
      - {series: 'regent_circuit_opens_total{circuit="p",instance="1"}', values: "0 0+9x8 stale"}
      - {series: 'regent_agent_local_opens_total{circuit="p",instance="a"}', values: "0 0+1x20 20x20"}
      - {series: 'regent_circuit_incident_duration_seconds{circuit="f",instance="1"}', values: "20x30"}
      - {series: 'regent_circuit_incidents_total{circuit="f",instance="1"}', values: "0+1x30"}
    alert_rule_test:
      - {eval_time: 2m, alertname: RegentCircuitOpen, exp_alerts: []}
      - {eval_time: 25m, alertname: RegentCircuitOpen, exp_alerts: []}
      - eval_time: 10m
        alertname: RegentCircuitFlapping
        exp_alerts:
          - exp_labels: {severity: warning, circuit: f}
            exp_annotations:
              summary: "Circuit f closed and tripped again more than 5 times in an hour."
              description: "Callers see repeated bursts of errors."
              runbook_url: "file:///usr/share/doc/regent/manual.html#runbooks/regentcircuitflapping"
    promql_expr_test:
      - expr: count by (alertname) (count_over_time(ALERTS{circuit="p",alertstate="firing"}[1h]))
        eval_time: 40m
        exp_samples: [{labels: '{alertname="RegentCircuitOpen"}', value: 1}]
      - expr: sum(count_over_time(ALERTS{circuit="p",alertstate="firing"}[18m30s:1m]))
        eval_time: 21m
        exp_samples: [{labels: "{}", value: 19}]

  # Rollout alerts last through a leader change, and resolve after an abort.
  - interval: 1m
    input_series:
      - {series: 'regent_rollout_needs_attention{scope="eu",reason="failed"}', values: "1x3 stale 1 stale"}
      - {series: 'regent_rollout_needs_attention{scope="us",reason="inconclusive"}', values: "1x3 stale 1 stale"}
      - {series: 'regent_rollout_needs_attention{scope="ap",reason="rolled_back"}', values: "1x3 stale 1 stale"}
    alert_rule_test:
      - eval_time: 4m
        alertname: RegentRolloutFailed
        exp_alerts:
          - exp_labels: {severity: warning, type: rollout_stopped, scope: eu}
            exp_annotations:
              summary: "A policy rollout in eu failed and was stopped."
              description: "The new version is not the active one. Run regent rollout status. Push a corrected version, or approve or abort this one."
              runbook_url: "file:///usr/share/doc/regent/manual.html#runbooks/rollout_stopped"
      - {eval_time: 9m, alertname: RegentRolloutFailed, exp_alerts: []}
      - eval_time: 4m
        alertname: RegentRolloutInconclusive
        exp_alerts:
          - exp_labels: {severity: warning, type: rollout_stopped, scope: us}
            exp_annotations:
              summary: "A policy rollout in us lacks evidence and needs a decision."
              description: "The new version is not the active one. Run regent rollout status, then regent rollout approve or abort."
              runbook_url: "file:///usr/share/doc/regent/manual.html#runbooks/rollout_stopped"
      - {eval_time: 9m, alertname: RegentRolloutInconclusive, exp_alerts: []}
      - eval_time: 4m
        alertname: RegentRolloutRolledBack
        exp_alerts:
          - exp_labels: {severity: warning, type: rollout_stopped, scope: ap}
            exp_annotations:
              summary: "A promoted policy in ap caused a regression and was rolled back."
              description: "The new version is not the active one. Run regent rollout status, and check the affected services."
              runbook_url: "file:///usr/share/doc/regent/manual.html#runbooks/rollout_stopped"
      - {eval_time: 9m, alertname: RegentRolloutRolledBack, exp_alerts: []}

  # A problem is one alert across a leader change. There is none for a follower's view,
  # an intended state, a brief problem, or a type that a specific alert reports.
  - interval: 30s
    input_series:
      - {series: 'regent_raft_is_leader{instance="a"}', values: "1x9 0x20"}
      - {series: 'regent_raft_is_leader{instance="b"}', values: "0x10 1x19"}
      - {series: 'regent_problems{instance="a",type="disk_low",severity="warning"}', values: "1x30"}
      - {series: 'regent_problems{instance="b",type="disk_low",severity="warning"}', values: "0x10 1x8 0x10"}
      - {series: 'regent_problems{instance="b",type="override",severity="info"}', values: "1x30"}
      - {series: 'regent_problems{instance="b",type="agent_down",severity="warning"}', values: "0x14 1 0x14"}
      - {series: 'regent_problems{instance="b",type="target_stuck",severity="critical"}', values: "1x30"}
      - {series: 'regent_target_stuck{target="t"}', values: "1x30"}
    alert_rule_test:
      - eval_time: 6m
        alertname: RegentProblem
        exp_alerts:
          - exp_labels: {severity: warning, type: disk_low}
            exp_annotations:
              summary: "Regent reports disk_low (count: 1)."
              description: "Run regent status for the affected objects, the cause and the remedy."
              runbook_url: "file:///usr/share/doc/regent/manual.html#runbooks/disk_low"
      - {eval_time: 13m, alertname: RegentProblem, exp_alerts: []}
    promql_expr_test:
      - expr: count by (type) (count_over_time(ALERTS{alertname="RegentProblem",alertstate="firing"}[1h]))
        eval_time: 14m
        exp_samples: [{labels: '{type="disk_low"}', value: 1}]

  # A warning of the policy is one alert across a leader change.
  - interval: 30s
    input_series:
      - {series: 'regent_policy_warnings{instance="a",object="t"}', values: "1x4 stale"}
      - {series: 'regent_policy_warnings{instance="b",object="t"}', values: "_x6 2x4 stale"}
    alert_rule_test:
      - eval_time: 3m
        alertname: RegentPolicyWarning
        exp_alerts:
          - exp_labels: {severity: warning, type: policy_warning, object: t}
            exp_annotations:
              summary: "A warn rule matches t."
              description: "Run regent status for the rule and its reason."
              runbook_url: "file:///usr/share/doc/regent/manual.html#runbooks/policy_warning"
      - {eval_time: 8m, alertname: RegentPolicyWarning, exp_alerts: []}
