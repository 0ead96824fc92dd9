# promtool test rules regent.rules.test.yml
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
              summary: "2 controllers lead: nothing is decided"
              do: "regent cluster status, at each controller"
      - {eval_time: 8m, alertname: RegentNoLeader, exp_alerts: []}
  - interval: 1m
    input_series:
      # Times are those of the test, which begins at 0.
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
              summary: "the certificate of a ends in 2m 0s: nobody will hear it then"
              do: "regent pki issue, into the folder that its --pki-dir names"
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
              summary: "member 3 is away, or refused"
              do: "regent cluster status; its log"
      - eval_time: 9m
        alertname: RegentClockSkew
        exp_alerts:
          - exp_labels: {severity: warning, member: "3"}
            exp_annotations:
              summary: "the clock of member 3 is off by 60 s"
              do: "the time service of that machine"
  - interval: 1m
    input_series:
      - {series: 'regent_target_stuck{target="a"}', values: "1x10"}
      - {series: 'regent_target_stuck{target="b"}', values: "0x10"}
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
      - series: 'regent_circuit_state{circuit="p",regent_circuit_state="open"}'
        values: "0x5 1x5 0x5"
      - series: 'regent_circuit_state{circuit="s",regent_circuit_state="open"}'
        values: "0x300"
      - series: 'regent_circuit_computed_state{circuit="s",regent_circuit_computed_state="open"}'
        values: "1x300"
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
              summary: "a does not follow its decision"
              do: "the actuator's agent: its hook, its log"
      - eval_time: 5m
        alertname: RegentTargetLeaseMissing
        exp_alerts:
          - exp_labels: {severity: critical, target: a}
            exp_annotations:
              summary: "no agent that is heard may set a"
              do: "regent agent list: one with the labels and a hook is due"
      - eval_time: 5m
        alertname: RegentDuplicateAgentID
        exp_alerts:
          - exp_labels: {severity: warning, agent: n1}
            exp_annotations:
              summary: "two processes have the agent id n1, and one of them sets nothing"
              do: "give each agent its own --id"
      - {eval_time: 7m, alertname: RegentTargetAnomaly, exp_alerts: []}
      - eval_time: 15m
        alertname: RegentTargetAnomaly
        exp_alerts:
          - exp_labels: {severity: warning, region: eu}
            exp_annotations:
              summary: "targets of eu that are far from what they had at this hour of the last days: 2"
              do: "regent status"
      - {eval_time: 1h, alertname: RegentTargetOverridden, exp_alerts: []}
      - eval_time: 4h30m
        alertname: RegentTargetOverridden
        exp_alerts:
          - exp_labels: {severity: info, target: a, guard: pin}
            exp_annotations:
              summary: "an operator holds a since hours"
              do: "regent status; regent target resume a"
      - eval_time: 15m
        alertname: RegentTargetUnobserved
        exp_alerts:
          - exp_labels: {severity: warning, target: a}
            exp_annotations:
              summary: "nobody reports the replicas of a"
      - {eval_time: 4m, alertname: RegentCircuitOpen, exp_alerts: []}
      - eval_time: 9m
        alertname: RegentCircuitOpen
        exp_alerts:
          - exp_labels:
              {severity: critical, circuit: p, regent_circuit_state: open}
            exp_annotations:
              summary: "circuit p is open"
              do: "regent explain circuit p"
      - {eval_time: 14m, alertname: RegentCircuitOpen, exp_alerts: []}
      - {eval_time: 290m, alertname: RegentCircuitOverridden, exp_alerts: []}
      - {eval_time: 5m, alertname: RegentCircuitSheddingIneffective, exp_alerts: []}
      - eval_time: 9m
        alertname: RegentCircuitSheddingIneffective
        exp_alerts:
          - exp_labels: {severity: warning, circuit: q}
            exp_annotations:
              summary: "calls of circuit q fail, and denying some did not help: load is not the reason"
              do: "regent explain circuit q"
      - {eval_time: 2m, alertname: RegentLocalCircuitOpen, exp_alerts: []}
      - eval_time: 5m
        alertname: RegentLocalCircuitOpen
        exp_alerts:
          - exp_labels: {severity: warning, circuit: p, instance: n1}
            exp_annotations:
              summary: "an agent (n1) opened circuit p for itself alone"
              do: "regent explain circuit p"
      - {eval_time: 20m, alertname: RegentLocalCircuitOpen, exp_alerts: []}
      - eval_time: 20m
        alertname: RegentEvaluationsFailing
        exp_alerts:
          - exp_labels: {severity: warning, kind: scale, reason: error}
            exp_annotations:
              summary: "policies give no usable answer (scale, error): what was decided stays"
              do: "regent decisions; regent explain target KEY"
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
              summary: "the policy of eu computes for 500ms in each scale tick"
              do: "regent bench, with the region's bundle; regent bundle rollback"
      - {eval_time: 50m, alertname: RegentDocumentStale, exp_alerts: []}
      - eval_time: 50m
        alertname: RegentBundleStale
        exp_alerts:
          - exp_labels: {severity: warning, region: eu, result: failed}
            exp_annotations:
              summary: "the bundle of eu could not be pulled, or is refused; the last good one decides"
              do: "regent bundle source set"
