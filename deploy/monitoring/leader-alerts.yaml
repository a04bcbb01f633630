# Alerts on `twok leader`, for Prometheus. Each process is a target of the job "twok-leader".
groups:
  - name: twok-leader
    rules:
      - alert: TwokLeaderMemberCutOff
        expr: max without (state) (twok_leader_member{state=~"no-leader|mute|stalled"})
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.member }} is cut off from the leader and does not accept writes, as reported by {{ $labels.instance }}"
          runbook: docs/leader.md#twokleadermembercutoff

      - alert: TwokLeaderMemberUnreached
        expr: max without (state) (twok_leader_member{state=~"unreached|unclear"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot reach {{ $labels.member }}, or cannot confirm that it follows the leader"
          runbook: docs/leader.md#twokleadermemberunreached

      - alert: TwokLeaderFlapping
        expr: sum without (reason, result) (increase(twok_leader_moves_total[1h])) > 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has requested more than three leadership transfers within an hour"
          runbook: docs/leader.md#twokleaderflapping

      - alert: TwokLeaderNotReady
        expr: twok_leader_ready == 0 or up{job="twok-leader"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not ready to become the leader"
          runbook: docs/leader.md#twokleadernotready
