// Package streamclients tests RabbitMQ's stream clients against real nodes. It is a separate module, so
// that Warren does not depend on the Go client. .ci/stream-protocol runs its tests, the programs for
// Node.js in testdata, and the suites of the version of the Go client that go.mod names.
//
// WARREN_BINARY is the binary to test, and haproxy and node must be in PATH. NODE_PROGRAMS is a copy of
// testdata in which the client for Node.js is installed.
package streamclients
