package config

import (
	"bytes"
	"fmt"
	"io"
	"unicode"
	"unicode/utf16"
)

// escapingWriter writes the characters that a terminal may interpret or hide as \uXXXX, which means the
// same in JSON. slog has escaped those below U+0020, and writes whole lines of valid UTF-8.
type escapingWriter struct{ io.Writer }

func needsEscape(r rune) bool { return r > '~' && !unicode.IsGraphic(r) }

func (w escapingWriter) Write(line []byte) (int, error) {
	if !bytes.ContainsFunc(line, needsEscape) {
		return w.Writer.Write(line)
	}
	var escaped bytes.Buffer
	for _, r := range string(line) {
		if !needsEscape(r) {
			escaped.WriteRune(r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			fmt.Fprintf(&escaped, `\u%04x`, unit)
		}
	}
	if _, err := escaped.WriteTo(w.Writer); err != nil {
		return 0, err
	}
	return len(line), nil
}
