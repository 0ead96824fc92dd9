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
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "The cluster has 2 leaders instead of one; no decisions are made."
              action: "Run regent cluster status against each controller."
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
          - exp_labels: {severity: critical, instance: a}
            exp_annotations:
              summary: "The certificate of a expires in 2m 0s."
              action: "Issue a new certificate into its --pki-dir with regent pki issue."
  - interval: 1m
    input_series:
      - {series: 'regent_member_up{instance="a",member="3"}', values: "1x5 0x10"}
      - {series: 'regent_member_up{instance="b",member="3"}', values: "1x5 0x10"}
      - {series: 'regent_member_up{instance="b",member="1"}', values: "1x15"}
      - {series: 'regent_member_clock_offset_seconds{instance="a",member="2"}', values: "0x15"}
      - {series: 'regent_member_clock_offset_seconds{instance="a",member="3"}', values: "-60x15"}
      - {series: 'regent_member_clock_offset_seconds{instance="b",member="3"}', values: "-60x15"}
      - {series: 'regent_member_clock_offset_seconds{instance="c",member="2"}', values: "60x15"}
    alert_rule_test:
      - {eval_time: 5m, alertname: RegentMemberDown, exp_alerts: []}
      - eval_time: 9m
        alertname: RegentMemberDown
        exp_alerts:
          - exp_labels: {severity: critical, member: "3"}
            exp_annotations:
              summary: "Member 3 is down, or its connections are rejected."
              action: "Run regent cluster status and check the member's log."
      - eval_time: 9m
        alertname: RegentClockSkew
        exp_alerts:
          - exp_labels: {severity: warning, member: "3"}
            exp_annotations:
              summary: "The clock of member 3 is off by 60 s."
              action: "Check NTP on that host."
  - interval: 1m
    input_series:
      - {series: 'regent_target_stuck{target="a"}', values: "1x10"}
      - {series: 'regent_target_stuck{target="b"}', values: "0x10"}
      - {series: 'regent_target_missing_metrics{target="a"}', values: "2x10"}
      - {series: 'regent_target_missing_metrics{target="b"}', values: "_x3 1 stale"}
      - {series: 'regent_target_lease_missing{target="a"}', values: "1x10"}
      - {series: 'regent_target_lease_missing{target="b"}', values: "0x10"}
      - {series: 'regent_agent_duplicate_id{agent="n1",instance="c1"}', values: "1x10"}
      - {series: 'regent_agent_duplicate_id{agent="n1",instance="c2"}', values: "1x10"}
      - {series: 'regent_target_anomaly{target="eu/shop/deployment/a"}', values: "_x3 1x30"}
      - {series: 'regent_target_anomaly{target="eu/shop/deployment/b"}', values: "_x3 1x30"}
      - {series: 'regent_target_limited{target="a",guard="override"}', values: "1x300"}
      - {series: 'regent_target_desired_replicas{target="a"}', values: "3x30"}
      - {series: 'regent_target_desired_replicas{target="b"}', values: "3x30"}
      - {series: 'regent_target_observed_replicas{target="b"}', values: "3x30"}
      - series: 'regent_circuit_mode{circuit="s",regent_circuit_mode="shadow"}'
        values: "1x300"
      - series: 'regent_circuit_shedding_ineffective{circuit="q"}'
        values: "_x5 1x10"
      - series: 'regent_agent_local_opens_total{circuit="p",instance="n1"}'
        values: "0x3 1x300"
      - series: 'regent_evaluation_failures_total{kind="scale",reason="error"}'
        values: "0+1x30"
      - series: 'regent_evaluation_failures_total{kind="scale",reason="undefined"}'
        values: "0+1x30"
    alert_rule_test:
      - eval_time: 5m
        alertname: RegentTargetStuck
        exp_alerts:
          - exp_labels: {severity: critical, target: a}
            exp_annotations:
              summary: "Target a is not converging on its desired replicas."
              action: "Check the hook and the log of the actuator's agent."
      - eval_time: 5m
        alertname: RegentTargetMetricsMissing
        exp_alerts:
          - exp_labels: {severity: warning, target: a}
            exp_annotations:
              summary: "Metrics of a are missing or stale, so it cannot scale in."
              action: "Run regent explain target a, and check the source that it names."
      - eval_time: 5m
        alertname: RegentTargetLeaseMissing
        exp_alerts:
          - exp_labels: {severity: critical, target: a}
            exp_annotations:
              summary: "No live agent is allowed to scale a."
              action: "Run regent agent list. An agent with matching labels and a hook must be running."
      - eval_time: 5m
        alertname: RegentDuplicateAgentID
        exp_alerts:
          - exp_labels: {severity: warning, agent: n1}
            exp_annotations:
              summary: "Two processes use the agent ID n1; one of them does not scale its targets."
              action: "Give each agent a unique --id."
      - {eval_time: 7m, alertname: RegentTargetAnomaly, exp_alerts: []}
      - eval_time: 15m
        alertname: RegentTargetAnomaly
        exp_alerts:
          - exp_labels: {severity: warning, region: eu}
            exp_annotations:
              summary: "Targets in eu that are far from their baseline for this hour: 2."
              action: "Run regent status."
      - {eval_time: 1h, alertname: RegentTargetOverridden, exp_alerts: []}
      - eval_time: 4h30m
        alertname: RegentTargetOverridden
        exp_alerts:
          - exp_labels: {severity: info, target: a, guard: override}
            exp_annotations:
              summary: "Target a has had an override for more than 4 hours."
              action: "If the override is no longer needed, run regent target resume a."
      - eval_time: 15m
        alertname: RegentTargetUnobserved
        exp_alerts:
          - exp_labels: {severity: warning, target: a}
            exp_annotations:
              summary: "No agent reports the replicas of a."
      - {eval_time: 290m, alertname: RegentCircuitOverridden, exp_alerts: []}
      - {eval_time: 5m, alertname: RegentCircuitSheddingIneffective, exp_alerts: []}
      - eval_time: 9m
        alertname: RegentCircuitSheddingIneffective
        exp_alerts:
          - exp_labels: {severity: warning, circuit: q}
            exp_annotations:
              summary: "Calls through circuit q are failing, and shedding load did not help."
              action: "Run regent explain circuit q."
      - {eval_time: 2m, alertname: RegentLocalCircuitOpen, exp_alerts: []}
      - eval_time: 5m
        alertname: RegentLocalCircuitOpen
        exp_alerts:
          - exp_labels: {severity: warning, circuit: p}
            exp_annotations:
              summary: "The local breaker for circuit p opened on 1 of its agents."
              action: "Run regent explain circuit p."
      - {eval_time: 20m, alertname: RegentLocalCircuitOpen, exp_alerts: []}
      - eval_time: 20m
        alertname: RegentEvaluationsFailing
        exp_alerts:
          - exp_labels: {severity: warning, kind: scale, reason: error}
            exp_annotations:
              summary: "Policy evaluations are failing (scale, error); the last decisions are kept."
              action: "Run regent decisions, then regent explain target KEY."
  - interval: 1m
    input_series:
      - series: 'regent_ticks_total{kind="scale"}'
        values: "0+6x60"
      - series: 'regent_evaluation_seconds_total{region="eu",kind="scale"}'
        values: "0+0.6x20 12+3x40"
      - series: 'regent_evaluation_seconds_total{region="us",kind="scale"}'
        values: "0+0.6x60"
      - series: 'regent_bundle_pulls_total{region="eu",result="failed"}'
        values: "0+1x60"
      - series: 'regent_bundle_pulls_total{region="us",result="failed"}'
        values: "0+1x60"
      - series: 'regent_bundle_pulls_total{region="us",result="ok"}'
        values: "0+1x60"
      - series: 'regent_document_pulls_total{document="eu/a",result="failed"}'
        values: "0+1x60"
      - series: 'regent_document_pulls_total{document="eu/a",result="ok"}'
        values: "0+1x60"
    alert_rule_test:
      - {eval_time: 20m, alertname: RegentEvaluationSlow, exp_alerts: []}
      - eval_time: 50m
        alertname: RegentEvaluationSlow
        exp_alerts:
          - exp_labels: {severity: warning, region: eu, kind: scale}
            exp_annotations:
              summary: "The policy of eu uses 500ms of CPU time per scale tick."
              action: "Profile the bundle with regent bench, or run regent bundle rollback."
      - {eval_time: 50m, alertname: RegentDocumentStale, exp_alerts: []}
      - eval_time: 50m
        alertname: RegentBundleStale
        exp_alerts:
          - exp_labels: {severity: warning, region: eu, result: failed}
            exp_annotations:
              summary: "The bundle of eu cannot be fetched or is rejected; the last good version stays active."
              action: "Run regent bundle source list."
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
      - {series: 'regent_rollout_needs_attention{region="eu",reason="failed"}', values: "1x3 stale 1 stale"}
      - {series: 'regent_rollout_needs_attention{region="us",reason="inconclusive"}', values: "1x3 stale 1 stale"}
      - {series: 'regent_rollout_needs_attention{region="ap",reason="rolled_back"}', values: "1x3 stale 1 stale"}
    alert_rule_test:
      - eval_time: 4m
        alertname: RegentRolloutFailed
        exp_alerts:
          - exp_labels: {severity: warning, region: eu}
            exp_annotations:
              summary: "A policy rollout in eu failed and was stopped."
              action: "Run regent rollout status. Push a corrected version, or approve or abort this one."
      - {eval_time: 9m, alertname: RegentRolloutFailed, exp_alerts: []}
      - eval_time: 4m
        alertname: RegentRolloutInconclusive
        exp_alerts:
          - exp_labels: {severity: warning, region: us}
            exp_annotations:
              summary: "A policy rollout in us lacks evidence and needs a decision."
              action: "Run regent rollout status, then regent rollout approve or abort."
      - {eval_time: 9m, alertname: RegentRolloutInconclusive, exp_alerts: []}
      - eval_time: 4m
        alertname: RegentRolloutRolledBack
        exp_alerts:
          - exp_labels: {severity: warning, region: ap}
            exp_annotations:
              summary: "A promoted policy in ap caused a regression and was rolled back."
              action: "Run regent rollout status, and check the affected services."
      - {eval_time: 9m, alertname: RegentRolloutRolledBack, exp_alerts: []}
