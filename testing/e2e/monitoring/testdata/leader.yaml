# For promtool. Each fault is at an instance of its own, and "fine" has none.
rule_files: [../../../../deploy/monitoring/leader-alerts.yaml]
tests:
  - interval: 1m
    input_series:
      - {series: 'twok_leader_member{instance="fine",member="b",state="follower"}', values: 1x60}
      - {series: 'twok_leader_ready{instance="fine"}', values: 1x60}
      - {series: 'twok_leader_moves_total{instance="fine",result="moved"}', values: 0x5 1x5 2x50}
      - {series: 'twok_leader_member{instance="cut",member="b",state="no-leader"}', values: 1 1 stale}
      - {series: 'twok_leader_member{instance="cut",member="b",state="mute"}', values: _ _ 1x60}
      - {series: 'twok_leader_member{instance="far",member="b",state="unreached"}', values: 1x60}
      - {series: 'twok_leader_moves_total{instance="flaps",result="failed"}', values: 0x9 0+1x50}
      - {series: 'twok_leader_ready{instance="blind"}', values: 0x60}
      - {series: 'up{job="twok-leader",instance="gone"}', values: 0x60}
    promql_expr_test:
      - expr: &firing count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 1m
        exp_samples: []
      - expr: *firing
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="TwokLeaderMemberCutOff",instance="cut"}', value: 1}
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="TwokLeaderMemberCutOff",instance="cut"}', value: 1}
          - {labels: '{alertname="TwokLeaderMemberUnreached",instance="far"}', value: 1}
          - {labels: '{alertname="TwokLeaderFlapping",instance="flaps"}', value: 1}
          - {labels: '{alertname="TwokLeaderNotReady",instance="blind"}', value: 1}
          - {labels: '{alertname="TwokLeaderNotReady",instance="gone"}', value: 1}
