package config

import (
	"regexp"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

// serviceLink matches the variables that Kubernetes injects for a service whose name begins with
// warren.
var serviceLink = regexp.MustCompile(`^\w*_(SERVICE_(HOST|PORT\w*)=|PORT_\d+_(TCP|UDP|SCTP)\w*=|PORT=(tcp|udp|sctp)://)`)

// UnknownVariable is an environment variable that no command reads.
type UnknownVariable struct {
	Name    string
	Similar string // the likely intended variable of the selected command, if any
}

// String returns a warning. It omits the value, which may be a password.
func (v UnknownVariable) String() string {
	text := "unknown environment variable " + v.Name + " is ignored"
	if rabbitMQVariable.MatchString(v.Name) || rabbitMQKey.MatchString(strings.TrimPrefix(v.Name, "WARREN_")) {
		text += rabbitMQAdvice
	}
	if v.Similar != "" {
		text += "; did you mean " + v.Similar + "?"
	}
	return text
}

// UnknownVariables returns the unknown WARREN_ variables among the NAME=VALUE entries of environ.
func UnknownVariables(ctx *kong.Context, environ []string) (unknown []UnknownVariable) {
	known := variablesOf(ctx.Model.Node)
	for _, entry := range environ {
		name, _, _ := strings.Cut(entry, "=")
		upper := strings.ToUpper(name)
		if !strings.HasPrefix(upper, "WARREN_") || slices.Contains(known, name) || serviceLink.MatchString(entry) {
			continue
		}
		if plain := plainName.FindString(name); plain != name {
			name, upper = plain+"...", strings.ToUpper(plain) // the rest may be a value
		}
		unknown = append(unknown, UnknownVariable{name, nearestVariable(ctx, strings.TrimPrefix(upper, "WARREN_"))})
	}
	return unknown
}

// rabbitMQVariables returns a warning for each entry of environ that configures a RabbitMQ server.
func rabbitMQVariables(ctx *kong.Context, environ []string) (warnings []string) {
	for _, entry := range environ {
		if name, _, _ := strings.Cut(entry, "="); rabbitMQVariable.MatchString(name) && !serviceLink.MatchString(entry) {
			similar := nearestVariable(ctx, strings.TrimPrefix(name, "RABBITMQ_"))
			warnings = append(warnings, UnknownVariable{name, similar}.String())
		}
	}
	return warnings
}

// nearestVariable returns the selected command's variable that resembles WARREN_ and suffix, or "".
func nearestVariable(ctx *kong.Context, suffix string) string {
	var suffixes []string
	for _, f := range ctx.Flags() {
		for _, name := range f.Envs {
			suffixes = append(suffixes, strings.TrimPrefix(name, "WARREN_"))
		}
	}
	if similar := nearest(suffix, suffixes); similar != "" {
		return "WARREN_" + similar
	}
	return ""
}

// variablesOf returns the environment variables of a command and its subcommands.
func variablesOf(command *kong.Node) (names []string) {
	for _, f := range command.Flags {
		names = append(names, f.Envs...)
	}
	for _, child := range command.Children {
		names = append(names, variablesOf(child)...)
	}
	return names
}
