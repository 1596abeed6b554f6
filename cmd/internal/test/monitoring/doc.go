// Package monitoring tests the dashboard and the alert rules in deploy/monitoring. The tests with the
// build tag deploy need prometheus and promtool on PATH; .ci/monitoring provides them and runs the
// tests. WARREN_BINARY is the binary to test.
//
// Helm reads only files inside a chart, so edit the rules and the dashboard in
// deploy/helm/warren/files. Their cases for promtool are in deploy/monitoring/tests.
package monitoring
