// Package tlstest issues certificates and records logs for tests. Keys are ECDSA P-256, and
// certificates are valid from an hour before the current time, which may be virtual, until a year
// after it.
package tlstest
