// Package refusal tells a client, in its own protocol, why it will not be served.
//
// Each function returns in bounded time, reads a bounded amount of input, and leaves closing the
// connection to the caller. The package starts no goroutines.
package refusal
