// Package clients gives tests one interface to a cluster over the native protocol and AMQP 0-9-1.
//
// The interface reports only what a client can know for certain: whether a request took effect,
// which connection carried a delivery, and when an acknowledgement is known to be applied. Errors
// that a cluster fault can explain are filtered out, so any remaining error is a finding.
package clients
