// Package demo implements "warren demo". It starts three local nodes, kills the leader with SIGKILL
// under load, and checks that every confirmed message is delivered.
//
// One goroutine kills and restarts leaders while package bench generates the load.
package demo
