// Package network connects the nodes and clients of a test cluster on one machine, and can
// partition them or degrade their links. Traffic on a cut route disappears without an error.
//
// There are two implementations: Linux network namespaces, which need root, and proxies on loopback
// addresses, which work everywhere. Each proxy runs one goroutine per listener and two per
// connection, and closing the proxy waits for all of them.
package network
