// Package rabbitctl implements rabbitmqctl and RabbitMQ's other local programs for a node that runs as
// rabbitmq-server. Each command is a row of a table, and sends requests to the management API over the
// administration socket. Exit statuses, and the output that scripts parse, are those of RabbitMQ 4.2.
package rabbitctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/warrenmq/warren/cmd/internal/cli/printable"
	"github.com/warrenmq/warren/cmd/internal/host/adminsocket"
	"github.com/warrenmq/warren/cmd/internal/host/rabbitconf"
)

// Env is what a command gets from its process.
type Env struct {
	Variables []string // NAME=VALUE
	Version   string   // Warren's
	In        io.Reader
	Out, Err  io.Writer
}

// RabbitMQ's exit statuses.
const (
	exitUsage       = 64
	exitData        = 65
	exitNoUser      = 67
	exitUnavailable = 69
	exitSoftware    = 70
	exitTimeout     = 75
	exitNoAccess    = 77
	exitConfig      = 78
)

// failure is an error with an exit status. Any other error has exitUnavailable.
type failure struct {
	status int
	text   string
}

func (f failure) Error() string { return f.text }

// need is what must hold before a command runs.
type need int

const (
	readyNode     need = iota
	exclusiveNode      // and no other such command runs
	settledNode        // which is ready, or stopped by stop_app; in a cluster, anyNode
	loadedNode         // which is ready; in a cluster, it only has to have loaded its data
	anyNode            // which may be starting
	noNode
)

type command struct {
	// usage has the name, the arguments, and the command's own flags. Optional arguments are in brackets,
	// and a flag with a value has an equals sign.
	usage string
	// banner is the opening line. It may refer to {node}, {vhost}, {timeout} and the arguments {0} and {1}.
	banner string
	needs  need
	run    func(*call) error
}

func (c command) name() string { return strings.Fields(c.usage)[0] }

const pluginsProgram = "rabbitmq-plugins"

// IsProgram reports whether Main implements the named program.
func IsProgram(name string) bool {
	return slices.Contains([]string{"rabbitmqctl", "rabbitmq-diagnostics", "rabbitmq-queues", "rabbitmq-upgrade", pluginsProgram}, name)
}

func commandsOf(program string) []command {
	if program == pluginsProgram {
		return pluginCommands()
	}
	return slices.Concat(nodeCommands(), healthCommands(), userCommands(), vhostCommands(), parameterCommands(),
		objectCommands(), listCommands(), controlCommands(), clusterCommands())
}

// Main runs a command line of a program, and returns the exit status.
func Main(program string, args []string, env Env) int {
	c := &call{Env: env, program: program}
	err := c.run(args)
	if err = cmp.Or(err, c.outputErr); err == nil {
		return 0
	}
	f, ok := errors.AsType[failure](err)
	if errors.Is(err, context.DeadlineExceeded) {
		f = failure{exitTimeout, "the operation timed out, and may have taken effect; see --timeout"}
	} else if !ok {
		f = failure{exitUnavailable, err.Error()}
	}
	fmt.Fprintf(env.Err, "Error:\n%s\n", printable.Text(f.text, "\n"))
	return f.status
}

func (c *call) run(args []string) (err error) {
	commands := commandsOf(c.program)
	if c.commandLine, err = parseArgs(args, commands); err != nil {
		return err
	}
	if c.command == "" && c.has("version") {
		c.command = "version"
	}
	if c.command == "help" {
		c.command, c.flags["help"] = c.arg(0), ""
	}
	i := slices.IndexFunc(commands, func(command command) bool { return command.name() == c.command })
	switch {
	case c.command == "" && c.has("help"):
		c.line(c.help(commands))
		return nil
	case c.command == "":
		return failure{exitUsage, c.help(commands)}
	case i < 0:
		return c.unsupported()
	case c.has("help"):
		c.line(c.help(commands[i : i+1]))
		return nil
	}
	return c.execute(commands[i])
}

func (c *call) execute(command command) (err error) {
	if err := c.check(command); err != nil {
		return failure{exitUsage, err.Error() + "\nUsage: " + c.program + " " + command.usage}
	}
	if err := c.readPassword(command); err != nil {
		return err
	}
	if c.site, err = rabbitconf.Locate(c.Variables); err != nil {
		return failure{exitConfig, err.Error()}
	}
	ctx, cancel := context.WithTimeout(context.Background(), c.timeout)
	defer cancel()
	c.ctx, c.api = ctx, connect(c.site).WithWarnings(c.warn)
	c.node.Name = cmp.Or(c.flags["node"], c.site.NodeName())
	if command.needs != noNode {
		if err := c.reach(); err != nil {
			return err
		}
	}
	if command.needs == readyNode || command.needs == exclusiveNode {
		if err := c.awaitElection(); err != nil {
			return err
		}
	}
	switch {
	case command.needs == anyNode, command.needs == settledNode && (c.node.Stopped || c.node.Clustered):
	case command.needs == loadedNode && c.node.Clustered && c.node.State != nil:
	case c.node.Stopped:
		return failure{exitUsage, c.notReady().Error()}
	case c.node.NotReady != "":
		return c.notReady()
	}
	c.announce(command.banner)
	if command.needs == exclusiveNode {
		return adminsocket.Exclusive(ctx, c.site.DataDir(), func() error { return command.run(c) })
	}
	return command.run(c)
}

func (c *call) help(commands []command) string {
	text := "This " + c.program + " is part of Warren " + c.Version + ".\n\nUsage: " + c.program +
		" [-n NODE] [-p VHOST] [-t SECONDS] [-q] [-s] [--no-table-headers] [--formatter json|csv|pretty_table] COMMAND\n"
	for _, command := range commands {
		text += "\n  " + command.usage
	}
	return text
}
