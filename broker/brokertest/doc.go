// Package brokertest runs Warren inside a test process.
//
// [Start] runs a single node, and [StartCluster] runs three. Each is a real node with its own
// temporary directory and free loopback ports, so tests can run in parallel. A new broker or cluster
// has the virtual host "/" and the user "guest" with the password "guest".
//
// To test how an application recovers, [Broker.Stop] causes an outage, [Broker.Restart] starts a
// node again with its data and addresses, and [Cluster.TransferLeader] changes the leader. A method
// that waits for the nodes fails after one minute.
package brokertest
