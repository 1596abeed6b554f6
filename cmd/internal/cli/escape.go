package cli

import (
	"fmt"
	"io"

	"github.com/warrenmq/warren/cmd/internal/cli/printable"
)

// printLine prints one line and escapes control characters, which user-supplied names may contain.
func printLine(w io.Writer, format string, args ...any) error {
	_, err := fmt.Fprintln(w, printable.Text(fmt.Sprintf(format, args...), ""))
	return err
}

// warn prints a warning that does not change the exit status.
func warn(w io.Writer, text string) { _ = printLine(w, "warren: warning: %s", text) }
