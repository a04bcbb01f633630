# Alerts on a pair, for Prometheus. Each agent is a target of the job "twok".
# What each alert means and what to do: docs/metrics.md.
groups:
  - name: twok
    rules:
      - alert: TwokNoLeader
        expr: sum without (role) (twok_role{role=~"leaderless|stopping|deciding|claiming|appending|rechecking|releasing"}) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "etcd at {{ $labels.instance }} has had no leader for two minutes and has not taken over"
          runbook: docs/metrics.md#twoknoleader

      - alert: TwokEtcdStopped
        expr: >-
          max without (role, reason) (twok_role{role="fenced"} or twok_unprotected{reason="etcd-not-started"}) == 1
          unless max without (reason) (twok_unprotected{reason=~"drained|handed-over|stopped-on-loss"}) >= 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "the member at {{ $labels.instance }} is fenced, or nothing is starting its etcd; run twok status there for the cause"
          runbook: docs/metrics.md#twoketcdstopped

      - alert: TwokUnprotected
        expr: max without (reason) (twok_unprotected{reason!~"alone|drained|paused|arbiter-.*"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the member at {{ $labels.instance }} cannot take over now:{{ range printf `twok_unprotected{instance=%q} == 1` $labels.instance | query }} {{ .Labels.reason }}{{ end }}"
          runbook: docs/metrics.md#twokunprotected

      - alert: TwokLostWrites
        expr: twok_lost_writes == 1
        labels: {severity: critical}
        annotations:
          summary: "writes that the member at {{ $labels.instance }} has acknowledged may be lost: twok lost-writes lists them"
          runbook: docs/metrics.md#twoklostwrites

      - alert: TwokStuck
        expr: twok_stuck == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "the member at {{ $labels.instance }} is not making progress; run twok status there for the cause"
          runbook: docs/metrics.md#twokstuck

      - alert: TwokSlowMember
        expr: twok_slow == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "the {{ $labels.cause }} of the member at {{ $labels.instance }} is too slow for the pair: repair it{{ if ne $labels.cause \"link\" }}, or take the member out with twok drain if it still votes{{ end }}"
          runbook: docs/metrics.md#twokslowmember

      - alert: TwokAlone
        expr: twok_unprotected{reason="alone"} == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "the member at {{ $labels.instance }} has been running alone for an hour and has the only copy of the newest writes"
          runbook: docs/metrics.md#twokalone

      - alert: TwokNotBack
        expr: twok_unprotected{reason="handed-over"} >= 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "a member handed over 15 minutes ago and has not rejoined, as reported by {{ $labels.instance }}"
          runbook: docs/metrics.md#twoknotback

      - alert: TwokMaintenance
        expr: twok_unprotected{reason=~"paused|drained"} >= 0
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: "the pair at {{ $labels.instance }} has been {{ $labels.reason }} for a day"
          runbook: docs/metrics.md#twokmaintenance

      - alert: TwokArbiterUnreachable
        expr: twok_arbiter_up == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot reach the arbiter, so its member cannot take over"
          runbook: docs/metrics.md#twokarbiterunreachable

      - alert: TwokFlapping
        expr: changes(twok_failover_generation[1h]) > 2
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} failovers within an hour, as reported by {{ $labels.instance }}"
          runbook: docs/metrics.md#twokflapping

      - alert: TwokCertificateEnds
        expr: twok_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "a certificate or credential ({{ $labels.certificate }}) expires in {{ $value | humanizeDuration }}, as reported by {{ $labels.instance }}"
          runbook: docs/metrics.md#twokcertificateends

      - alert: TwokBackupsFail
        expr: twok_backup_failing == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the backups of {{ $labels.instance }} fail or are overdue"
          runbook: docs/metrics.md#twokbackupsfail

      - alert: TwokSetAside
        expr: twok_set_aside_bytes - (twok_set_aside_drained_bytes or 0 * twok_set_aside_bytes) > 0
        for: 1h
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.instance }} keeps {{ $value | humanize1024 }}B of data that was set aside"
          runbook: docs/metrics.md#twoksetaside

      - alert: TwokAgentGone
        expr: up{job="twok"} == 0 or absent(up{job="twok"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the agent {{ $labels.instance }} is not responding, so its member cannot take over"
          runbook: docs/metrics.md#twokagentgone
