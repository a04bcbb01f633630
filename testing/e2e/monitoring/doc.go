// Package monitoring has no code, only the tests of deploy/monitoring: the alerts on recorded data,
// and alerts, dashboard and GET /metrics on a real pair that a real Prometheus watches. This draws
// the picture of docs/metrics.md from what that Prometheus has seen, in two minutes:
//
//	go test ./testing/e2e/monitoring -run OnAPair -args -picture ../../../docs/alerts.svg
package monitoring
