# Alerts on `twok endpoints`, for Prometheus. Each publisher is a target of the job "twok-endpoints".
# What each alert means and what to do: docs/endpoints.md.
groups:
  - name: twok-endpoints
    rules:
      - alert: TwokEndpointsServiceEmpty
        expr: twok_endpoints_service_ready == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "the Service default/kubernetes has no ready endpoint, as reported by {{ $labels.instance }}"
          runbook: docs/endpoints.md#twokendpointsserviceempty

      - alert: TwokEndpointsProblem
        # The gauge is 0 for a few seconds while a publisher tests whether API servers still reconcile.
        expr: max_over_time(twok_endpoints_problem[2m]) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "the publisher {{ $labels.instance }} reports the problem {{ $labels.code }}"
          runbook: docs/endpoints.md#twokendpointsproblem

      - alert: TwokEndpointsGone
        expr: up{job="twok-endpoints"} == 0 or absent(up{job="twok-endpoints"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the publisher {{ $labels.instance }} is not responding, so its EndpointSlice is not being updated"
          runbook: docs/endpoints.md#twokendpointsgone
