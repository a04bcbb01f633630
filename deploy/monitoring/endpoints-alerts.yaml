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
          summary: "the Service default/kubernetes has no ready endpoint, says {{ $labels.instance }}"
          runbook: docs/endpoints.md#twokendpointsserviceempty

      - alert: TwokEndpointsProblem
        # The gauge is 0 for some seconds while a publisher tries whether apiservers still reconcile.
        expr: max_over_time(twok_endpoints_problem[2m]) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "the publisher {{ $labels.instance }} has the problem {{ $labels.code }}"
          runbook: docs/endpoints.md#twokendpointsproblem

      - alert: TwokEndpointsGone
        expr: up{job="twok-endpoints"} == 0 or absent(up{job="twok-endpoints"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the publisher {{ $labels.instance }} does not answer, so its slice is not kept"
          runbook: docs/endpoints.md#twokendpointsgone
