package config

import (
	"regexp"
	"slices"
	"strings"

	"github.com/agnivade/levenshtein"
	"github.com/alecthomas/kong"
)

// maxTypos is the edit distance up to which a variable counts as a misspelling of a known one.
const maxTypos = 2

// serviceLink matches the variables that Kubernetes injects for a service whose name begins with
// warren.
var serviceLink = regexp.MustCompile(`^\w*_(SERVICE_(HOST|PORT\w*)=|PORT_\d+_(TCP|UDP|SCTP)\w*=|PORT=(tcp|udp|sctp)://)`)

// UnknownVariable is a WARREN_ environment variable that no command reads.
type UnknownVariable struct {
	Name    string
	Similar string // the likely intended variable of the selected command, if any
}

// String returns a warning. It omits the value, which may be a password.
func (v UnknownVariable) String() string {
	text := "unknown environment variable " + v.Name + " is ignored"
	if v.Similar != "" {
		text += "; did you mean " + v.Similar + "?"
	}
	return text
}

// UnknownVariables returns the unknown variables among the NAME=VALUE entries of environ.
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
		v, best := UnknownVariable{Name: name}, maxTypos+1
		for _, f := range ctx.Flags() {
			for _, candidate := range f.Envs {
				if distance := levenshtein.ComputeDistance(upper, candidate); distance < best {
					v.Similar, best = candidate, distance
				}
			}
		}
		unknown = append(unknown, v)
	}
	return unknown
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
