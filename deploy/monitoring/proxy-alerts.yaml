# Alerts on `twok proxy`, for Prometheus. Each proxy is a target of the job "twok-proxy".
# What each alert means and what to do: docs/proxy.md.
groups:
  - name: twok-proxy
    rules:
      - alert: TwokProxyNoServer
        expr: twok_proxy_ready == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "the proxy {{ $labels.instance }} has had no ready server for two minutes"
          runbook: docs/proxy.md#twokproxynoserver

      - alert: TwokProxyServerDown
        # One ready address is enough for a name.
        expr: >-
          max without (address) (twok_proxy_server_ready) == 0
          and ignoring (server) twok_proxy_ready == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "the proxy {{ $labels.instance }} cannot fail over to {{ $labels.server }}"
          runbook: docs/proxy.md#twokproxyserverdown

      - alert: TwokProxyRefuses
        expr: increase(twok_proxy_refused_total{reason!="no-server"}[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "the proxy {{ $labels.instance }} is refusing clients: {{ $labels.reason }}"
          runbook: docs/proxy.md#twokproxyrefuses

      - alert: TwokProxyWarning
        expr: twok_proxy_warning == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "the proxy {{ $labels.instance }} reports the warning {{ $labels.code }}"
          runbook: docs/proxy.md#twokproxywarning

      - alert: TwokProxyGone
        expr: up{job="twok-proxy"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the proxy {{ $labels.instance }} is not responding"
          runbook: docs/proxy.md#twokproxygone
