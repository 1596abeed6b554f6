// Package pipe tells when the program at the other end of a pipe has read what was written to it.
//
// It starts no goroutine.
package pipe
