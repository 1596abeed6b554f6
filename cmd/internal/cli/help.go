package cli

import (
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

var commandGroups = kong.Groups{
	"run":      "Run and check a cluster",
	"messages": "Send, read and move messages",
	"objects":  "Manage queues, users and other objects",
	"data":     "Back up, restore and migrate",
	"test":     "Test speed and fault tolerance",
	"other":    "Other commands",
}

// commonServeFlags open the help of serve, in this order.
var commonServeFlags = []string{"config", "node-id", "data-dir", "bind", "advertise", "bootstrap-expect", "join",
	"default-user", "default-password-file", "tls-dir", "mqtt-addr", "stomp-addr", "memory", "log-level"}

// Help returns the text that precedes the flags.
func (*serve) Help() string {
	return `Examples:

  # One node, for clients on this host. The console is at 127.0.0.1:15672.
  warren serve

  # The first of three nodes. Change --node-id and --bind for the other two.
  warren serve --node-id n1 --bind 10.0.0.1 --bootstrap-expect 3 \
    --join 10.0.0.1,10.0.0.2,10.0.0.3

  # A node with its settings in a file, whose keys are the names of the flags.
  warren serve --config warren.toml

Before other hosts can reach a node, set up TLS and a password as docs/start/production.md describes.`
}

// expandHelp turns "help COMMAND" into "COMMAND --help". It drops all flags, which could take
// --help as their value and let the command run.
func expandHelp(args []string) []string {
	if len(args) == 0 || args[0] != "help" {
		return args
	}
	return append(slices.DeleteFunc(beforeFlags(args), func(word string) bool { return word == "help" }), "--help")
}

// beforeFlags returns a copy of the arguments that precede the first flag.
func beforeFlags(args []string) (words []string) {
	for _, arg := range args {
		if strings.HasPrefix(arg, "-") {
			break
		}
		words = append(words, arg)
	}
	return words
}

// printHelp rearranges the parser's model for reading, and prints the help of the selected command.
func printHelp(options kong.HelpOptions, ctx *kong.Context) error {
	if selected := ctx.Selected(); selected != nil {
		for _, command := range ctx.Model.Children {
			command.Group = nil // Kong would list subcommands under the title of their parent's group
		}
		if selected.Name == "serve" {
			selected.Flags = commonFirst(selected.Flags, commonServeFlags)
		}
	}
	return kong.DefaultHelpPrinter(options, ctx)
}

// commonFirst moves the named flags into a group of their own, ahead of the others.
func commonFirst(flags []*kong.Flag, names []string) []*kong.Flag {
	group := &kong.Group{Key: "common", Title: "Common flags"}
	ordered := make([]*kong.Flag, len(names))
	for _, f := range flags {
		if i := slices.Index(names, f.Name); i >= 0 {
			f.Group = group
			ordered[i] = f
		} else {
			ordered = append(ordered, f)
		}
	}
	return ordered
}
