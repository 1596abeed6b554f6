// Package delay makes a local cluster behave as if it had slower disks and a longer network. It
// needs no privileges and no support from the broker.
package delay
