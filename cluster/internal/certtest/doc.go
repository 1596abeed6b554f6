// Package certtest creates certificates for tests of TLS between nodes.
package certtest
