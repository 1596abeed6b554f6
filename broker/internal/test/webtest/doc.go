// Package webtest adds HTTP clients to a nodetest cluster, for tests of the HTTP endpoints. It must
// be used in a testing/synctest bubble.
package webtest
