// Package brokertest runs a Warren broker inside a test process.
//
// Each broker is a real single-node cluster with its own temporary directory and free loopback
// ports, so tests can run in parallel. It has the virtual host "/" and the user "guest" with the
// password "guest".
package brokertest
