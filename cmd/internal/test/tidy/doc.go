// Package tidy checks the source rules that the compiler cannot: allowed imports, the determinism of
// the state machine, file and comment lengths, and the absence of sleeps in tests.
package tidy
