package monitoring

import "testing"

func TestEndpointsAlerts(t *testing.T) {
	const (
		up      = `up{job="twok-endpoints"}`
		ready   = `twok_endpoints_service_ready{instance="n"}`
		problem = `twok_endpoints_problem{instance="n",code="reconciler"}`
	)
	testAlerts(t, "endpoints-alerts.yaml", "endpoints.md", []recorded{
		{"", "0m", "30m", map[string]string{up: rests, ready: rests, problem: "1x5 0x60"}},
		{"TwokEndpointsServiceEmpty", "0m", "2m", map[string]string{up: rests, ready: "0x60"}},
		{"TwokEndpointsProblem", "14m", "16m", map[string]string{up: rests, problem: "1x4 0 1x4 0 1x60"}},
		{"TwokEndpointsGone", "4m", "6m", map[string]string{up: "0x60"}},
	})
}
