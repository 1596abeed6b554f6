package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"reflect"
	"strings"
	"syscall"

	"github.com/alecthomas/kong"

	"github.com/warrenmq/warren/cmd/internal/cli/printable"
	"github.com/warrenmq/warren/cmd/internal/host/config"
	"github.com/warrenmq/warren/cmd/internal/host/systemd"
	"github.com/warrenmq/warren/cmd/internal/tools/driver"
)

// Streams are the program's standard streams.
type Streams struct {
	In       io.Reader
	Out, Err io.Writer
}

// commands lists the commands in the order of the help. commandGroups has the titles of the groups.
type commands struct {
	Serve   serve         `cmd:"" group:"run" help:"Run a broker node."`
	Cluster cluster       `cmd:"" group:"run" destructive:"" help:"Show the cluster's status, remove a node, move the leader, or run a local cluster."`
	Health  health        `cmd:"" group:"run" help:"Check over HTTP whether a node is ready."`
	Doctor  doctorCommand `cmd:"" group:"run" help:"Check fsync latency, file limits, clocks, peers, certificates and ports, before a start or on a running cluster."`
	TLS     tlsCommand    `cmd:"" group:"run" name:"tls" help:"Create and rotate a cluster's certificates and gossip key."`

	Publish publish      `cmd:"" group:"messages" help:"Publish messages, and fail unless all are confirmed."`
	Consume consume      `cmd:"" group:"messages" destructive:"" help:"Print and acknowledge the messages of a queue or stream as they arrive."`
	Get     get          `cmd:"" group:"messages" destructive:"" help:"Print and acknowledge one message from a queue."`
	Peek    peek         `cmd:"" group:"messages" help:"Show a queue's messages without consuming them, or those that an exchange delays."`
	Trace   traceCommand `cmd:"" group:"messages" help:"Print what happens to messages, step by step, as it happens."`
	Move    move         `cmd:"" group:"messages" destructive:"" help:"Move messages to another queue or an exchange."`
	Redrive redrive      `cmd:"" group:"messages" destructive:"" help:"Move the messages of a dead-letter queue back to the queues that first dead-lettered them."`
	Purge   purge        `cmd:"" group:"messages" destructive:"" help:"Delete all messages that wait for delivery in a queue."`
	Trash   trashCommand `cmd:"" group:"messages" destructive:"" help:"List, restore or delete the messages that a purge, a deletion or a delivery limit has removed."`

	Pause   pauseCommand   `cmd:"" group:"messages" destructive:"" help:"Stop a queue's deliveries. It still accepts messages, and its consumers stay connected."`
	Resume  resumeCommand  `cmd:"" group:"messages" destructive:"" help:"Continue the deliveries of a paused queue."`
	Explain explainCommand `cmd:"" group:"messages" help:"Show why a queue's messages wait or are discarded, and the largest keys of its fair-key."`

	List       list              `cmd:"" group:"objects" help:"List queues, exchanges and other objects."`
	Declare    declare           `cmd:"" group:"objects" help:"Create an exchange, queue, stream or virtual host unless an identical one exists."`
	Bind       bind              `cmd:"" group:"objects" help:"Bind a queue or exchange to an exchange."`
	Unbind     unbind            `cmd:"" group:"objects" destructive:"" help:"Remove a binding."`
	Set        set               `cmd:"" group:"objects" destructive:"" help:"Create or change a policy, limit, user, permission or virtual host."`
	Delete     deleteCommand     `cmd:"" group:"objects" destructive:"" help:"Delete an exchange, queue, policy, limit, user, permission, virtual host or selected messages."`
	Cursors    cursorsCommand    `cmd:"" group:"objects" destructive:"" help:"List, reset or delete a stream's cursors, which are the stored positions of its readers."`
	MQTT       mqttCommand       `cmd:"" group:"objects" name:"mqtt" destructive:"" help:"List, show or delete MQTT sessions and retained messages."`
	Shovels    shovelsCommand    `cmd:"" group:"objects" destructive:"" help:"Manage shovels, which move messages between queues, virtual hosts or brokers."`
	Federation federationCommand `cmd:"" group:"objects" destructive:"" help:"Manage federation, which brings messages here from other brokers (upstreams)."`

	Definitions definitionsCommand `cmd:"" group:"data" destructive:"" help:"Export or import users, virtual hosts, policies, queues and other definitions as JSON."`
	Backup      backupCommand      `cmd:"" group:"data" destructive:"" help:"Back up a running cluster with --to FILE, or verify a backup."`
	Archive     archiveCommand     `cmd:"" group:"data" destructive:"" help:"Archive a cluster continuously to a directory or S3, or list or verify an archive."`
	Restore     restoreCommand     `cmd:"" group:"data" destructive:"" help:"Load a backup or any moment of an archive into an empty running cluster, or restore one queue."`
	Links       linksCommand       `cmd:"" group:"data" destructive:"" help:"Start the shovels and federation links that a restore or recovery has held."`
	Recover     recoverCommand     `cmd:"" group:"data" destructive:"" help:"Rebuild a cluster from one stopped node's data directory, after a majority of its nodes is lost for good."`
	Migrate     migrateCommand     `cmd:"" group:"data" destructive:"" help:"Copy the users, queues and other definitions of RabbitMQ or another Warren cluster, and move its messages to this cluster."`
	Convert     convertConfig      `cmd:"" group:"data" name:"convert-config" help:"Print Warren's settings for a rabbitmq.conf, with what is left out and why."`

	Demo  demoCommand `cmd:"" group:"test" name:"demo" help:"Start three nodes, kill the leader under load, and check that no confirmed message is lost."`
	Bench bench       `cmd:"" group:"test" help:"Measure a cluster's throughput and latency."`
	Chaos chaos       `cmd:"" group:"test" help:"Start three nodes, inject faults under load, and check the delivery guarantees."`

	Completion completionCommand `cmd:"" group:"other" help:"Print the completion script for bash, zsh or fish."`
	Show       version           `cmd:"" group:"other" name:"version" help:"Print the version."`

	Complete    completeWords `cmd:"" group:"other" name:"__complete" hidden:""`
	FaultyServe faultyServe   `cmd:"" group:"other" name:"serve-badly" hidden:""`

	BenchNeighbour benchNeighbour `cmd:"" group:"other" hidden:""`
}

// exit is a panic value that carries an exit status out of Kong, which would otherwise call
// os.Exit.
type exit int

// exitConfig is the exit status for invalid node settings. It differs from status 2, which usage
// errors share with panics, so that a service manager can restart a node after a panic but not
// after a configuration error.
const exitConfig = 78

// Main runs a command line and returns the exit status: 0 for success, 1 for failure, 2 for a usage
// error, 78 for invalid node settings, or a status from server.ExitCode.
func Main(args []string, std Streams) int { return MainWith(nil, args, std) }

// MainWith is Main with another protocol's client, which may be nil, for "bench" and "chaos".
func MainWith(d *driver.Driver, args []string, std Streams) (status int) {
	defer func() {
		switch r := recover().(type) {
		case nil:
		case exit:
			status = int(r)
		default:
			panic(r)
		}
	}()
	args = expandHelp(args)
	if len(args) > 0 && args[0] == "serve" {
		std.Err = &logWriter{to: std.Err}
		signal.Ignore(syscall.SIGPIPE) // keep running if the log reader exits
	}
	if len(args) > 0 && (args[0] == "consume" || args[0] == "get") {
		signal.Ignore(syscall.SIGPIPE) // return the unprinted messages before exiting
	}
	parser, err := parserFor(args, std)
	if err != nil {
		fmt.Fprintln(std.Err, "warren:", err)
		return 2
	}
	switch {
	case len(args) == 0:
		args = []string{"--help"}
	case args[0] == "--version": // conventional alias
		args = []string{"version"}
	}
	command, err := parser.Parse(args)
	if errors.Is(err, syscall.EPIPE) { // the reader of the help has exited
		return exitPipeClosed
	}
	if err != nil {
		status = 2
		help := parsedCommand(err)
		if args[0] == "doctor" { // it accepts the password flag of serve
			err = config.WithoutPassword(err, args[1:])
		}
		if args[0] == "serve" {
			status, err = exitConfig, config.WithoutPassword(err, args[1:])
		}
		fmt.Fprintf(std.Err, "warren: %s (see %s --help)\n", oneLine(explainUsage(err)), help)
		return status
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal terminates the process immediately
	command.BindTo(ctx, (*context.Context)(nil))
	command.Bind(systemd.TakeSocket(), d)
	return exitStatus(runCommand(command, std), std.Err)
}

// exitPipeClosed is the status that shells report for a process that SIGPIPE has ended.
const exitPipeClosed = 141

// exitStatus prints the error of a command, if any, and returns its exit status.
func exitStatus(err error, stderr io.Writer) int {
	var code exitError
	switch {
	case err == nil:
		return 0
	case errors.Is(err, errPipeClosed):
		return exitPipeClosed
	case errors.As(err, &code):
		fmt.Fprintln(stderr, "warren:", printable.Text(code.err.Error(), "\n"))
		return code.status
	}
	fmt.Fprintln(stderr, "warren:", oneLine(err))
	return 1
}

// parserFor returns a parser for only the command that args name, because building all commands takes
// longer than running most of them. The parser has all commands if args name none, for hidden commands
// such as the one that completes words, and if serve or doctor would report another command's variable.
func parserFor(args []string, std Streams) (*kong.Kong, error) {
	var others []string
	all := reflect.TypeFor[commands]()
	for field := range all.Fields() {
		_, hidden := field.Tag.Lookup("hidden")
		if len(args) == 0 || hidden || args[0] != cmp.Or(field.Tag.Get("name"), strings.ToLower(field.Name)) {
			others = append(others, field.Name)
		}
	}
	if len(others) < all.NumField() {
		parser, err := newParser(std, kong.IgnoreFields(`^commands\.(`+strings.Join(others, "|")+`)$`))
		if err != nil || !readsSettings(args[0]) || len(config.UnknownVariables(&kong.Context{Kong: parser}, os.Environ())) == 0 {
			return parser, err
		}
	}
	return newParser(std)
}

// newParser returns the parser for all commands that the options do not exclude.
func newParser(std Streams, options ...kong.Option) (*kong.Kong, error) {
	return kong.New(new(commands), append(append(valueMappers(), options...),
		kong.Name("warren"), kong.Description("A replicated message broker and its command-line tools."),
		kong.Writers(std.Out, std.Err), kong.Exit(func(code int) { panic(exit(code)) }),
		// Accept values that start with a hyphen, as in --count -1 or --body -x.
		kong.WithHyphenPrefixedParameters(true),
		kong.ConfigureHelp(kong.HelpOptions{Compact: true, NoExpandSubcommands: true}),
		kong.Help(printHelp), commandGroups,
		kong.Vars{"workloads": workloadNames()}, kong.Bind(std))...)
}

// runCommand checks a parsed command for input that would be ignored, and runs it.
func runCommand(command *kong.Context, std Streams) error {
	if isDestructive(command.Selected()) {
		if err := checkIgnoredFlags(command); err != nil {
			return err
		}
	}
	if !readsSettings(command.Command()) {
		for _, v := range config.UnknownVariables(command, os.Environ()) {
			if v.Similar != "" && !isKnownVariable(v.Name, std) {
				warn(std.Err, v.String())
			}
		}
	}
	return command.Run()
}

// readsSettings reports whether a command reads a node's settings, and reports unknown variables itself.
func readsSettings(command string) bool { return command == "serve" || command == "doctor" }

// isKnownVariable reports whether any command reads a WARREN_ variable.
func isKnownVariable(name string, std Streams) bool {
	parser, err := newParser(std)
	return err == nil && len(config.UnknownVariables(&kong.Context{Kong: parser}, []string{name})) == 0
}

// parsedCommand returns the part of an invalid command line that names a command, so that the error
// can point to that command's help.
func parsedCommand(err error) string {
	var failed *kong.ParseError
	if errors.As(err, &failed) && failed.Context != nil {
		if command := failed.Context.Selected(); command != nil {
			return command.FullPath()
		}
	}
	return "warren"
}

// exitError is an error with a specific exit status. Its message may span several lines.
type exitError struct {
	status int
	err    error
}

func (c exitError) Error() string { return c.err.Error() }

// usageErrorf returns a one-line error with exit status 2, for an invalid command line.
func usageErrorf(format string, args ...any) error {
	return exitError{2, errors.New(oneLine(fmt.Errorf(format, args...)))}
}

func oneLine(err error) string {
	return printable.Text(strings.ReplaceAll(err.Error(), "\n", "; "), "")
}
