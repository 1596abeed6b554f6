package config

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

const maxFileBytes = 1 << 20

// BeforeResolve is Kong's hook after flags and environment variables are read. It loads the
// settings file. Errors in the file are recorded, so that validation reports them together with all
// other invalid settings.
func (s *Serve) BeforeResolve(ctx *kong.Context) error {
	s.problems, s.warnings, s.applied = nil, nil, false
	for _, v := range UnknownVariables(ctx, os.Environ()) {
		s.warnings = append(s.warnings, v.String())
	}
	s.warnings = append(s.warnings, rabbitMQVariables(ctx, os.Environ())...)
	flags := map[string]*kong.Flag{}
	for _, f := range settingFlags(ctx) {
		if swallowsPassword(f, fmt.Sprint(ctx.FlagValue(f))) {
			return fmt.Errorf("--%s %w", f.Name, errStrayPassword)
		}
		flags[f.Name] = f
	}
	path, _ := ctx.FlagValue(flags["config"]).(string)
	if path == "" {
		return nil
	}
	file, err := readFile(path)
	if err != nil {
		s.problems = append(s.problems, fmt.Sprintf("--config: %v", err))
		return nil
	}
	for _, warning := range file.warnings {
		s.warnings = append(s.warnings, path+": "+warning)
	}
	delete(flags, "config")
	values := fileValues{}
	for _, key := range slices.Sorted(maps.Keys(file.values)) {
		if err := values.add(flags, key, file.values[key]); err != nil {
			s.problems = append(s.problems, fmt.Sprintf("%s: %v", path, err))
		}
	}
	s.warnings = append(s.warnings, values.overridden(ctx, flags, path)...)
	ctx.AddResolver(values)
	return nil
}

// settingFlags returns the flags of Serve. Unlike --help and the other flags of a command that
// embeds Serve, they have a group.
func settingFlags(ctx *kong.Context) []*kong.Flag {
	return slices.DeleteFunc(ctx.Flags(), func(f *kong.Flag) bool { return f.Group == nil })
}

func readFile(path string) (document, error) {
	var parse func([]byte) (document, error)
	switch strings.ToLower(filepath.Ext(path)) {
	case ".toml":
		parse = parseTOML
	case ".yaml", ".yml":
		parse = parseYAML
	case ".conf", ".config":
		return document{}, fmt.Errorf("%s: the name must end in .toml, .yaml or .yml%s", path, rabbitMQAdvice)
	default:
		return document{}, fmt.Errorf("%s: the name must end in .toml, .yaml or .yml", path)
	}
	f, err := os.Open(path)
	if err != nil {
		return document{}, err
	}
	defer f.Close()
	source, err := io.ReadAll(io.LimitReader(transform.NewReader(f, unicode.BOMOverride(transform.Nop)), maxFileBytes+1))
	if err != nil {
		return document{}, err
	}
	if len(source) > maxFileBytes {
		return document{}, fmt.Errorf("%s is larger than the limit of %d MiB", path, maxFileBytes>>20)
	}
	d, err := parse(source)
	if err != nil {
		if rabbitMQLine.Match(source) {
			err = fmt.Errorf("%w%s", err, rabbitMQAdvice)
		}
		return document{}, fmt.Errorf("%s: %w", path, err)
	}
	if len(source) == 0 {
		d.warnings = append(d.warnings, "the file is empty")
	}
	return d, nil
}

// asText converts a value from the settings file to the text that the flag would take on the
// command line.
func asText(v fileValue, f *kong.Flag) (string, error) {
	switch {
	case swallowsPassword(f, v.text+strings.Join(v.items, ",")):
		return "", errStrayPassword
	case v.kind == null:
		return "", errors.New("has no value; if there is text after the colon, put it in quotes")
	case v.kind == list && f.Tag.Has("commas"): // its items may contain commas
		return kong.JoinEscaped(v.items, f.Tag.Sep), nil
	case v.kind == list && f.IsSlice():
		if slices.ContainsFunc(v.items, func(item string) bool { return strings.Contains(item, ",") }) {
			return "", errors.New("must be a list whose items contain no comma")
		}
		return strings.Join(v.items, ","), nil
	case v.kind == unsupported && f.IsSlice():
		return "", errors.New("must be a list of strings")
	case v.kind == unsupported || v.kind == list:
		return "", errors.New("must be one string or number; if it is meant as text, put it in quotes")
	case v.kind == reformatted && (f.IsSlice() || f.Target.Kind() == reflect.String):
		return "", errors.New("would be read as a number and change; put it in quotes")
	}
	return v.text, nil
}

// fileValues is a Kong resolver for the values in the settings file. It skips flags that are set in
// the environment, because Kong would otherwise give the file precedence.
type fileValues map[string]string

// add records the value of a key, which may be in any letter case and have underscores for dashes.
func (v fileValues) add(flags map[string]*kong.Flag, key string, value fileValue) error {
	f := flags[flagName(key)]
	if f == nil && !isQuotable(key, value) {
		return errorAt(value.line, "unknown setting (not shown, as it may hold a password); check its name, and put text in quotes")
	}
	if f == nil {
		return unknownSetting(key, slices.Sorted(maps.Keys(flags)))
	}
	if _, repeated := v[f.Name]; repeated {
		return fmt.Errorf("%s is set more than once", f.Name)
	}
	text, err := asText(value, f)
	if err != nil {
		return fmt.Errorf("%s %w", key, err)
	}
	v[f.Name] = text
	return nil
}

func (fileValues) Validate(*kong.Application) error { return nil }

func (v fileValues) Resolve(_ *kong.Context, _ *kong.Path, f *kong.Flag) (any, error) {
	if _, _, set := variable(f); set {
		return nil, nil
	}
	if text, ok := v[f.Name]; ok {
		return text, nil
	}
	return nil, nil
}
