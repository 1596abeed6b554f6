// Package footprint estimates the size of the objects that a vhost keeps in memory. Apply compares
// the sizes with max-topology-bytes, so they may change only with a feature level.
package footprint

import (
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/table"
)

// Kind is a kind of object.
type Kind uint8

// The kinds of objects.
const (
	Queues Kind = iota
	Exchanges
	Bindings
	Policies
	Cursors
	kinds
)

// Overheads in bytes, including those during a snapshot.
const (
	queueBytes     = 1536
	exchangeBytes  = 640
	bindingBytes   = 512
	policyBytes    = 4096
	cursorBytes    = 192
	nameBytes      = 256 // of a stream's publisher or stored offset
	wordBytes      = 96  // a node of a topic exchange's trie
	conditionBytes = 160 // an entry of a headers exchange's index

	instructionBytes  = 64 // of a compiled pattern
	rangeBytes        = 12 // in a character class
	unicodeClassBytes = 12 << 10

	// DedupValueBytes is the size of a value in a deduplication window.
	DedupValueBytes = 64
)

// Size is the size of one object.
type Size struct {
	kind     Kind
	declared int // bytes of names and arguments
	overhead int
}

// Bytes returns what the object counts towards max-topology-bytes.
func (s Size) Bytes() uint64 { return uint64(s.declared + s.overhead) }

// Memory returns the bytes that the object needs while a snapshot that is written or loaded holds
// a copy of it.
func (s Size) Memory() uint64 { return uint64(2*s.declared + s.overhead) }

// Queue returns the size of a queue without its messages.
func Queue(name string, arguments []byte) Size {
	return Size{Queues, len(name) + len(arguments), queueBytes}
}

// Exchange returns the size of an exchange without its bindings.
func Exchange(name string, arguments []byte) Size {
	return Size{Exchanges, len(name) + len(arguments), exchangeBytes}
}

// Binding returns the size of a binding whose source is neither a topic nor a headers exchange.
func Binding(key string, arguments []byte) Size {
	return Size{Bindings, len(key) + len(arguments), bindingBytes}
}

// TopicBinding returns the size of a binding whose source indexes each word of the key.
func TopicBinding(key string, arguments []byte) Size {
	s := Binding(key, arguments)
	s.overhead += wordBytes * strings.Count(key, ".")
	return s
}

// HeadersBinding returns the size of a binding whose source indexes a copy of each argument.
func HeadersBinding(key string, arguments []byte) Size {
	s := Binding(key, arguments)
	s.overhead += len(arguments) + conditionBytes*table.Count(arguments)
	return s
}

// Policy returns the size of a policy whose pattern compiles to the given number of instructions.
func Policy(name, pattern string, instructions int, definition []byte) Size {
	each := instructionBytes
	if strings.Contains(pattern, `\p`) || strings.Contains(pattern, `\P`) {
		each = unicodeClassBytes
	} else if strings.Contains(pattern, "{") { // each repetition may copy a class of the pattern's length
		each += rangeBytes * len(pattern)
	}
	return Size{Policies, len(name) + len(pattern) + len(definition), max(policyBytes, instructions*each)}
}

// LargePolicy is Policy for a large pattern, whose repetitions share their classes. size is the
// larger of its bytes and its instructions.
func LargePolicy(name, pattern string, size int, definition []byte) Size {
	return Size{Policies, len(name) + len(pattern) + len(definition), size * 2 * instructionBytes}
}

// Cursor returns the size of a stream's cursor.
func Cursor(name string) Size { return Size{Cursors, len(name), cursorBytes} }

// StreamNames returns the size of a stream's publishers and stored offsets, whose names take bytes.
func StreamNames(count, bytes int) Size { return Size{Cursors, bytes, count * nameBytes} }

// Total is a sum of sizes. The zero value is empty.
type Total struct {
	Bytes, Memory uint64
	MemoryOf      [kinds]uint64
}

// Add adds an object if sign is 1, and removes it if sign is -1.
func (t *Total) Add(s Size, sign int) {
	t.Bytes += uint64(sign) * s.Bytes()
	t.Memory += uint64(sign) * s.Memory()
	t.MemoryOf[s.kind] += uint64(sign) * s.Memory()
}
