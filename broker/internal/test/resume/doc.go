// Package resume tests that AMQP connections and native sessions survive a leader change, as clients
// see it, on three nodes in virtual time.
//
// Most tests run once for each entry of failovers (cluster_test.go): the leader crashes or transfers
// its leadership, and the client is connected to the old leader, the new leader or the third node.
// Without TEST_FULL=1, only two of those cases run. The flag -log prints the nodes' logs.
//
// TestErrorsPage provokes each error in docs/use/errors.md.
package resume
