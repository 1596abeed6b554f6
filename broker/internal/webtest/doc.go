// Package webtest runs a three-node cluster on an in-memory network, for tests of the HTTP
// endpoints. It must be used in a testing/synctest bubble, where load causes no leader change.
package webtest
