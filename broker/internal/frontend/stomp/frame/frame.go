// Package frame reads and writes the frames of STOMP 1.0 to 1.2. As in RabbitMQ, headers have the
// escapes of version 1.2 in every version.
package frame

import (
	"fmt"
	"strconv"
)

// End follows a frame's body. Some clients rely on the line feed, which RabbitMQ sends.
const End = "\x00\n"

// Header is a header without its escapes.
type Header struct{ Name, Value string }

// Frame is a frame without its body. Its strings share memory, so clone one to keep it.
type Frame struct {
	Command string   // in upper case
	Headers []Header // only the first of each name
	Length  int64    // of the body in bytes, or -1 if a NUL ends it
}

// Lookup returns the value of a header.
func (f *Frame) Lookup(name string) (value string, found bool) {
	for i := range f.Headers {
		if f.Headers[i].Name == name {
			return f.Headers[i].Value, true
		}
	}
	return "", false
}

// Get returns the value of a header, or "" if it is missing.
func (f *Frame) Get(name string) string {
	value, _ := f.Lookup(name)
	return value
}

// Has reports whether the frame has a header.
func (f *Frame) Has(name string) bool {
	_, found := f.Lookup(name)
	return found
}

// Error describes input after which no further frame can be read.
type Error string

func (e Error) Error() string { return string(e) }

func errorf(format string, args ...any) error { return Error(fmt.Sprintf(format, args...)) }

// Text is a header's name or value.
type Text interface{ string | []byte }

// AppendHeader appends a header's line.
func AppendHeader[N, V Text](b []byte, name N, value V) []byte {
	return append(appendEscaped(append(appendEscaped(b, name), ':'), value), '\n')
}

// AppendNumber appends the line of a header whose value is an integer.
func AppendNumber[N Text](b []byte, name N, value int64) []byte {
	return append(strconv.AppendInt(append(appendEscaped(b, name), ':'), value, 10), '\n')
}

// escapes replaces the bytes that could end a name, a line or a frame. STOMP has no escape for NUL.
var escapes = [256]string{0: "\uFFFD", '\n': `\n`, '\r': `\r`, ':': `\c`, '\\': `\\`}

func appendEscaped[T Text](b []byte, text T) []byte {
	from := 0
	for i := range len(text) {
		if escape := escapes[text[i]]; escape != "" {
			b, from = append(append(b, text[from:i]...), escape...), i+1
		}
	}
	return append(b, text[from:]...)
}
