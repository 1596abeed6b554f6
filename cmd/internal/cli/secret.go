package cli

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/warrenmq/warren/cmd/internal/cli/printable"
	"github.com/warrenmq/warren/cmd/internal/host/config"

	"golang.org/x/term"
)

// readSecretFile returns the password or token in the file that flag names.
func readSecretFile(flag, path string) (string, error) {
	secret, err := config.ReadSecret(path)
	if err != nil {
		return "", usageErrorf("%s: %w", flag, err)
	}
	return secret, nil
}

// keyboard returns the terminal that in reads from, or nil if in is not a terminal.
func keyboard(in io.Reader) *os.File {
	if f, ok := in.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		return f
	}
	return nil
}

// promptPassword asks for a new password on a terminal, without echo. In raw mode Ctrl-C arrives as
// input, so the terminal's settings are restored after an interruption too.
func promptPassword(terminal *os.File, screen io.Writer, user string) (password string, err error) {
	fd := int(terminal.Fd())
	state, err := term.MakeRaw(fd)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, term.Restore(fd, state)) }()
	return askTwice(terminal, screen, user)
}

func askTwice(keys io.Reader, screen io.Writer, user string) (string, error) {
	editor := term.NewTerminal(struct {
		io.Reader
		io.Writer
	}{keys, screen}, "")
	var answers [2]string
	for i, prompt := range []string{"New password for " + printable.Text(user, "") + ": ", "Repeat the password: "} {
		var err error
		switch answers[i], err = editor.ReadPassword(prompt); {
		case errors.Is(err, io.EOF):
			fmt.Fprint(screen, "\r\n")
			return "", errors.New("interrupted")
		case err != nil:
			return "", err
		case answers[i] == "":
			return "", errors.New("the password is empty: use --no-password for a user without one")
		}
	}
	if answers[0] != answers[1] {
		return "", errors.New("the passwords differ; the user was not changed")
	}
	return answers[0], nil
}
