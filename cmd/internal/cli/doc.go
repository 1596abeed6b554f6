// Package cli implements the commands of the warren binary as a thin layer over the client and
// server packages.
//
// Each command is a struct whose Kong tags define its flags and help texts; docs/reference/cli.md is
// generated from them. Commands write results to standard output and errors to standard error, and
// escape control characters in names. Main documents the exit statuses.
//
// In serve, a logWriter goroutine writes the log, so that a blocked standard error cannot stall the
// node.
package cli

//go:generate go test -run ReferenceIsCurrent -update .
