package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
)

// confirm asks a question on a terminal, and returns nil if the answer is yes.
func confirm(ctx context.Context, keys io.Reader, screen io.Writer, question string) error {
	fmt.Fprintf(screen, "\n%s [y/N] ", escape(question, ""))
	answer := make(chan string, 1)
	go func() { // a read from a terminal cannot be cancelled; after an interrupt, the process exits
		line, _ := bufio.NewReader(keys).ReadString('\n')
		answer <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case a := <-answer:
		if a == "y" || a == "yes" {
			return nil
		}
	case <-ctx.Done():
		fmt.Fprintln(screen)
	}
	return errors.New("cancelled; nothing was changed")
}
