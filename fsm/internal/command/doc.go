// Package command defines the commands of the state machine, their results, and their encoding in
// log entries. It knows nothing about the state: package fsm applies the commands, and declares the
// names that comments here mention without a package, such as Machine.
//
// Each feature has a file with its structs, encoders and decoders. opcode.go lists every command
// with its feature level. A released encoding never changes; testdata/commands.golden pins it.
//
// Package fsm publishes all types but Decoder under aliases, so their exported fields and methods
// are part of the released API.
//
// # Entry format
//
// batch.go gives the layout at [EntryVersion]. Properties and bodies are raw bytes, so messages in
// memory alias the entry. Sequence runs are uvarint pairs (gap, length - 1). The encoding is
// canonical; an unknown version or opcode stops the node.
//
// [Steps] has five numbers (session term and number, first operation, first command, count) for
// each run of one resumable session's consecutive commands. It changes no state, so snapshots and
// the hash do not grow with the traffic.
package command
