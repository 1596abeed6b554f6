// Package logadapter forwards the logs of hashicorp/raft and memberlist to log/slog, and demotes
// their routine messages to debug level. It starts no goroutines.
package logadapter
