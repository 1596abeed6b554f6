// Package nodeinfo measures a node's process and collects these measurements from the other nodes,
// for the management API.
package nodeinfo
