// Package parameter validates the values of runtime parameters, which the state machine stores
// without interpreting them. It has no state. Its errors never quote a value, because values may
// contain passwords.
package parameter
