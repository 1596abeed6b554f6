// Package nodetls tests the adoption of TLS between nodes, and the rotation of its keys, on running
// clusters with real sockets and the files of warren tls. It contains only tests.
//
// The tests need the build tag processes.
package nodetls
