package cli

import (
	"cmp"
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
	"cluster-secret-file", "default-user", "default-password-file", "tls-dir",
	"mqtt-addr", "stomp-addr", "stream-addr", "memory", "log-level"}

// Help returns the text that precedes the flags.
func (*serve) Help() string {
	return "Before other hosts can reach a node, set up TLS and a password as docs/start/production.md describes."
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
	selected := cmp.Or(ctx.Selected(), ctx.Model.Node)
	if selected.Parent != nil {
		for _, command := range ctx.Model.Children {
			command.Group = nil // Kong would list subcommands under the title of their parent's group
		}
	}
	if selected.Name == "serve" {
		selected.Flags = commonFirst(selected.Flags, commonServeFlags)
	}
	selected.Flags = connectionLast(selected.Flags)
	selected.Detail = formatExamples(selected) + selected.Detail
	return kong.DefaultHelpPrinter(options, ctx)
}

// formatExamples returns a command's examples as an indented block, which Kong does not wrap.
func formatExamples(command *kong.Node) string {
	text, title := examples[command.Path()], "Example:"
	switch {
	case text == "" && len(command.Children) > 0:
		return formatExamples(command.Children[0])
	case text == "": // a hidden command
		return ""
	case strings.Contains(text, "\n\n"):
		title = "Examples:"
	}
	return title + strings.ReplaceAll("\n\n"+text, "\n", "\n  ") + "\n\n"
}

// connectionLast moves the shared connection flags into a group of their own, after the others. They
// cannot have a group tag, because config takes every flag with a group for a node's setting.
func connectionLast(flags []*kong.Flag) []*kong.Flag {
	group := &kong.Group{Key: "connection", Title: "Connection flags:"}
	shared := kong.Must(new(adminTarget), kong.NoDefaultHelp()).Model.Flags
	var own, last []*kong.Flag
	for _, f := range flags {
		// The name is not enough: chaos has its own --tls, and health its own --timeout.
		if slices.ContainsFunc(shared, func(s *kong.Flag) bool { return s.Help == f.Help }) {
			f.Group = group
			last = append(last, f)
		} else {
			own = append(own, f)
		}
	}
	return append(own, last...)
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
