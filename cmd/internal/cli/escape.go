package cli

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// isControl reports whether a terminal would act on r instead of showing it.
func isControl(r rune) bool { return unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r) }

// escape replaces invalid UTF-8 and control characters, except those in keep, with Go escapes.
func escape(text, keep string) string {
	var b strings.Builder
	for text != "" {
		r, size := utf8.DecodeRuneInString(text)
		char := text[:size]
		if r == utf8.RuneError && size == 1 || isControl(r) && !strings.ContainsRune(keep, r) {
			char = strings.Trim(strconv.Quote(char), `"`)
		}
		b.WriteString(char)
		text = text[size:]
	}
	return b.String()
}

// escapeJSON escapes the control characters that encoding/json leaves in strings.
func escapeJSON(encoded []byte) []byte {
	out := make([]byte, 0, len(encoded)+1)
	for _, r := range string(encoded) {
		if r > '~' && isControl(r) {
			out = fmt.Appendf(out, `\u%04x`, r)
		} else {
			out = utf8.AppendRune(out, r)
		}
	}
	return out
}

// printLine prints one line and escapes control characters, which user-supplied names may contain.
func printLine(w io.Writer, format string, args ...any) error {
	_, err := fmt.Fprintln(w, escape(fmt.Sprintf(format, args...), ""))
	return err
}

// warn prints a warning that does not change the exit status.
func warn(w io.Writer, text string) { _ = printLine(w, "warren: warning: %s", text) }
