// Package monitoring contains alert rules for Prometheus and a dashboard for Grafana. Its tests run
// them, and the configuration in docs/monitoring.md, with a real Prometheus and a real farm.
package monitoring
