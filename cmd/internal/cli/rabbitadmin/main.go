// Package rabbitadmin implements the common commands of rabbitmqadmin 1 and 2. Each command is a row
// of a table, and sends a request to the management API. A command line that both versions accept has
// the meaning and the output of version 1.
package rabbitadmin

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/warrenmq/warren/cmd/internal/cli/printable"
	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

// Program is the name under which the binary calls Main.
const Program = "rabbitmqadmin"

// Env is what a command gets from its process.
type Env struct {
	Getenv   func(name string) string
	Version  string // Warren's
	In       io.Reader
	Out, Err io.Writer
}

// call is one run of a command.
type call struct {
	Env
	commandLine
	ctx       context.Context
	api       *adminapi.Client
	outputErr error // of the first write that failed
	// version2TLS is true if a key or a variable that only version 2 has decides on TLS. That version's
	// default port then applies to every command.
	version2TLS bool
}

// Main runs a command line, and returns the exit status.
func Main(args []string, env Env) int {
	c := &call{Env: env, ctx: context.Background()}
	err := c.execute(args)
	if err = cmp.Or(err, c.outputErr); err != nil {
		fmt.Fprintln(env.Err, "***", printable.Text(err.Error(), "\n"))
		return 1
	}
	return 0
}

func (c *call) execute(args []string) (err error) {
	switch c.commandLine, err = parseArgs(args); {
	case err != nil:
		return err
	case c.isOn("help"):
		c.help()
		return nil
	case c.isOn("version"):
		c.line(Program + " of Warren " + c.Version)
		return nil
	}
	if err := c.completeOptions(); err != nil {
		return err
	}
	if err := c.checkFormat(); err != nil { // before get removes messages
		return err
	}
	if err := c.connect(); err != nil {
		return err
	}
	return c.command.run(c)
}

func (c *call) help() {
	c.line("This " + Program + " is part of Warren " + c.Version + ".\n\nUsage: " + Program + " [OPTION...] COMMAND")
	for _, s := range []syntax{version1(), version2()} {
		c.line(fmt.Sprintf("\nOptions of version %d:", s.version))
		for _, p := range parameters(s.options) {
			c.line("  " + p.usage(true))
		}
		c.line(fmt.Sprintf("\nCommands of version %d:", s.version))
		for _, command := range s.commands {
			c.line("  " + s.usage(command))
		}
	}
}

func (s syntax) usage(c command) string {
	words := []string{strings.ReplaceAll(c.names, ",", " |")}
	for _, p := range parameters(c.fields) {
		if p.optional {
			words = append(words, "["+p.usage(s.version == 2)+"]")
		} else {
			words = append(words, p.usage(s.version == 2))
		}
	}
	return strings.Join(words, " ")
}
