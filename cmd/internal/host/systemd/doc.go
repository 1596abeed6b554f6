// Package systemd reports a node's state to systemd, with the protocol of sd_notify(3): each
// message is one datagram of NAME=VALUE lines.
//
// Service.Start runs one goroutine, which its stop function waits for.
package systemd
