package cli

import (
	"strings"

	"github.com/alecthomas/kong"
)

// isDestructive reports whether a command or one of its parents has the tag destructive.
func isDestructive(command *kong.Node) bool {
	return command != nil && (command.Tag.Has("destructive") || isDestructive(command.Parent))
}

// checkIgnoredFlags rejects a command line in which a flag has no effect, either because the
// previous flag consumed it as a value or because a later flag contradicts it. Flags tagged
// overridable may be repeated, as happens with shell aliases.
func checkIgnoredFlags(ctx *kong.Context) error {
	flags := map[string]*kong.Flag{}
	for _, f := range ctx.Flags() {
		flags["--"+f.Name] = f
	}
	seen := map[string]string{}
	for args := ctx.Args; len(args) > 0 && args[0] != "--"; args = args[1:] {
		name, value, attached := strings.Cut(args[0], "=")
		f := flags[name]
		switch {
		case f == nil:
			continue
		case attached:
		case f.IsBool():
			value = "true"
		case len(args) > 1:
			args = args[1:]
			value = args[0]
			if next, _, _ := strings.Cut(value, "="); flags[next] != nil {
				return usageErrorf("%s needs a value, but is followed by %s; write %[1]s=VALUE", name, next)
			}
		}
		if f.IsMap() {
			key, _, _ := strings.Cut(value, "=")
			name += " " + key
		}
		if earlier, repeated := seen[name]; repeated && earlier != value && !f.IsSlice() && !f.Tag.Has("overridable") {
			return usageErrorf("%s is given twice, as %q and as %q", name, earlier, value)
		}
		seen[name] = value
	}
	return nil
}
