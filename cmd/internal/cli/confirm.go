package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/warrenmq/warren/cmd/internal/cli/printable"
)

// maxAnswer is the number of bytes that confirm reads.
const maxAnswer = 1024

var (
	errDeclined = errors.New("cancelled; nothing was changed")
	errNoAnswer = fmt.Errorf("%w", errDeclined) // the input ended
)

// confirm asks a question, and returns nil if the answer is yes.
func confirm(ctx context.Context, keys io.Reader, screen io.Writer, question string) error {
	fmt.Fprintf(screen, "\n%s [y/N] ", printable.Text(question, ""))
	answer := make(chan string, 1)
	go func() { // a read from a terminal cannot be cancelled; after an interrupt, the process exits
		line, _ := bufio.NewReader(io.LimitReader(keys, maxAnswer)).ReadString('\n')
		answer <- line
	}()
	result := errDeclined
	select {
	case line := <-answer:
		if a := strings.ToLower(strings.Trim(line, "\ufeff \t\r\n")); a == "y" || a == "yes" {
			result = nil
		} else if line == "" {
			result = errNoAnswer
		}
		if line != "" && keyboard(keys) != nil {
			return result // the terminal has echoed the newline
		}
	case <-ctx.Done():
	}
	fmt.Fprintln(screen)
	return result
}
