// Package wire implements the subset of msgpack in which log entries are encoded.
//
// Every value is written in its shortest form, and the decoder rejects all other forms, so a
// command has exactly one encoding. The encoding is part of the log format and must never change.
// Neither direction allocates, except to grow the output.
package wire
