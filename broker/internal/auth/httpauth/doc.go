// Package httpauth logs in the client of an HTTP request, with Basic or Bearer credentials. Basic
// credentials may carry an OAuth 2 token as the password.
//
// The package sets the status and headers of a refusal. The caller writes the body, because each API
// has its own error format. It has no goroutines or locks.
package httpauth
