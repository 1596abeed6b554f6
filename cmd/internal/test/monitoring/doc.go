// Package monitoring tests the dashboard and the alert rules in deploy/monitoring. The tests with the
// build tag deploy need prometheus and promtool on PATH; .ci/monitoring provides them and runs the
// tests. WARREN_BINARY is the binary to test.
package monitoring
