package config

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/BurntSushi/toml"
)

// The parsers' messages quote the input, and a file that cannot be parsed does not show which part
// is a password. The errors below therefore keep only the line number and the kind of mistake.

const (
	repeatedSetting = "the setting is already defined; remove one of the two"
	invalidTOML     = "not valid TOML; write each setting as name = 'value', with text in quotes"
	invalidYAML     = "not valid YAML; write each setting as name: 'value', unindented and with text in quotes"
	unknownAlias    = "a value that begins with * refers to a YAML anchor; if it is meant as text, put it in quotes"
)

func tomlError(err error) error {
	parse, _ := errors.AsType[toml.ParseError](err)
	if strings.Contains(parse.Message, "has already been") {
		return errorAt(parse.Position.Line, repeatedSetting)
	}
	return errorAt(parse.Position.Line, invalidTOML)
}

var (
	yamlLine   = regexp.MustCompile(`^yaml: (?:unmarshal errors:\s+)?line (\d+):`)
	yamlAnchor = regexp.MustCompile(`^yaml: (?:line \d+: )?unknown anchor '(.*)' referenced`)
)

func yamlError(err error, source []byte) error {
	text, line := err.Error(), 0
	if m := yamlLine.FindStringSubmatch(text); m != nil {
		line, _ = strconv.Atoi(m[1])
	}
	if m := yamlAnchor.FindStringSubmatch(text); m != nil {
		before, _, _ := bytes.Cut(source, []byte("*"+m[1]))
		return errorAt(1+bytes.Count(before, []byte("\n")), unknownAlias)
	}
	if strings.Contains(text, "already defined at line") {
		return errorAt(line, repeatedSetting)
	}
	if line == 0 && (strings.HasPrefix(text, "yaml: found ") || strings.HasPrefix(text, "yaml: did not find ") ||
		strings.HasSuffix(text, "not allowed in this context")) {
		line = 1 // the scanner omits the number of the first line
	}
	return errorAt(line, invalidYAML)
}

// errorAt returns an error that names the line, unless that is 0.
func errorAt(line int, message string) error {
	if line == 0 {
		return errors.New(message)
	}
	return fmt.Errorf("line %d: %s", line, message)
}
