// Package logadapter forwards the logs of hashicorp/raft to log/slog, and demotes its routine
// messages to debug level. It starts no goroutines.
package logadapter
