package config

import (
	"fmt"
	"maps"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

// secretFlag matches the flags whose value is a secret, or may be one by mistake.
var secretFlag = regexp.MustCompile(`password|secret|token|key|otlp-(endpoint|headers)|auth-http-.*-url`)

// variable returns the environment variable that sets a flag, and its value.
func variable(f *kong.Flag) (name, value string, set bool) {
	for _, name := range f.Envs {
		if value, set := os.LookupEnv(name); set {
			return name, value, true
		}
	}
	return "", "", false
}

// inPath reports whether a flag is on the command line or, once resolved, in the settings file.
func inPath(ctx *kong.Context, flag string) bool {
	return slices.ContainsFunc(ctx.Path, func(p *kong.Path) bool { return p.Flag != nil && p.Flag.Name == flag })
}

// AnyGiven reports whether any setting of a node was given.
func AnyGiven(ctx *kong.Context) bool {
	return slices.ContainsFunc(settingFlags(ctx), func(f *kong.Flag) bool { return IsGiven(ctx, f.Name) })
}

// IsGiven reports whether a flag was set on the command line, in the environment or in the
// settings file, even if to its default.
func IsGiven(ctx *kong.Context, flag string) bool {
	return inPath(ctx, flag) || slices.ContainsFunc(ctx.Flags(), func(f *kong.Flag) bool {
		_, _, set := variable(f)
		return set && f.Name == flag
	})
}

// overridden returns a warning for each value of the file at path that an environment variable
// replaces with a different one. It must be called before the file's values are resolved.
func (v fileValues) overridden(ctx *kong.Context, flags map[string]*kong.Flag, path string) (warnings []string) {
	for _, key := range slices.Sorted(maps.Keys(v)) {
		name, value, set := variable(flags[key])
		if !set || inPath(ctx, key) || sameValue(flags[key], value, v[key]) {
			continue
		}
		if both := value + " " + v[key]; secretFlag.MatchString(key) || isFileContents(both) || strings.Contains(both, "@") {
			warnings = append(warnings, fmt.Sprintf("%s overrides a different %s in %s", name, key, path))
			continue
		}
		warnings = append(warnings, fmt.Sprintf("%s=%q overrides %s = %q in %s", name, value, key, v[key], path))
	}
	return warnings
}

// sameValue reports whether two texts give a flag the same value, as 1GiB and 1024MiB do.
func sameValue(f *kong.Flag, a, b string) bool {
	decode := func(text string) (reflect.Value, error) {
		target := reflect.New(f.Target.Type()).Elem()
		scan := kong.ScanFromTokens(kong.Token{Type: kong.FlagValueToken, Value: text})
		return target, f.Mapper.Decode(&kong.DecodeContext{Value: f.Value, Scan: scan}, target)
	}
	x, errA := decode(a)
	y, errB := decode(b)
	return a == b || errA == nil && errB == nil && reflect.DeepEqual(x.Interface(), y.Interface())
}
