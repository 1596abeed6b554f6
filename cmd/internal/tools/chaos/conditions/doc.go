// Package conditions injects disk and clock faults into a node process under test.
//
// The test writes [Conditions] to a [File]. The node reads that file on every file operation and
// clock reading, so a change takes effect immediately and survives restarts. The package also lets
// a test request a leadership transfer by signal.
package conditions
