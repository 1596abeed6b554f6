package cli

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/units"
)

// arguments are AMQP arguments on the command line.
type arguments struct {
	Argument map[string]string `placeholder:"KEY=VALUE" mapsep:"none" help:"An argument, repeatable. true, false and whole numbers without a leading 0 or + get their type; anything else, or anything in quotes, is text. Times are in milliseconds."`
}

// table returns the arguments of a binding, typed like the headers that they are to match.
func (a arguments) table() map[string]any {
	if len(a.Argument) == 0 {
		return nil
	}
	t := map[string]any{}
	for k, word := range a.Argument {
		t[k] = typed(word)
	}
	return t
}

// typed gives a word of the command line its AMQP type. It is a number only if it prints back the
// same, so postal codes and telephone numbers stay text.
func typed(word string) any {
	if n, err := strconv.ParseInt(word, 10, 64); err == nil && strconv.FormatInt(n, 10) == word {
		return n
	}
	if word == "true" || word == "false" {
		return word == "true"
	}
	return unquoted(word)
}

func unquoted(word string) string {
	if text, err := strconv.Unquote(word); err == nil {
		return text
	}
	return word
}

// argumentType describes the value that the broker expects for an argument.
type argumentType string

const (
	textArgument     argumentType = "text"
	booleanArgument  argumentType = "true or false"
	countArgument    argumentType = "a whole number"
	sizeArgument     argumentType = "a whole number of bytes"
	durationArgument argumentType = "a whole number of milliseconds"
)

// typeOfArgument returns the type of a queue or exchange argument, or "" if it is not known.
func typeOfArgument(name string) argumentType {
	switch name {
	case "alternate-exchange", "x-dead-letter-exchange", "x-dead-letter-routing-key", "x-dead-letter-strategy",
		"x-deduplication-header", "x-group-key", "x-overflow", "x-queue-type", "x-delayed-retry-type":
		return textArgument
	case "x-single-active-consumer":
		return booleanArgument
	case "x-max-length", "x-max-in-memory-length", "x-max-priority", "x-delivery-limit", "x-delayed-retry-multiplier",
		"x-deduplication-size", "x-queue-version", "x-quorum-initial-group-size", "x-target-group-size":
		return countArgument
	case "x-max-length-bytes", "x-max-in-memory-bytes":
		return sizeArgument
	case "x-message-ttl", "x-expires", "x-consumer-timeout", "x-consumer-disconnected-timeout",
		"x-delayed-retry-min", "x-delayed-retry-max", "x-deduplication-window":
		return durationArgument
	}
	return ""
}

// parse returns the value of a word and whether it has the type.
func (t argumentType) parse(word string) (value any, ok bool) {
	switch t {
	case "":
		return typed(word), true
	case textArgument:
		return unquoted(word), true
	case booleanArgument:
		return typed(word), word == "true" || word == "false"
	}
	if n, err := units.Int(word, 64); err == nil {
		return n, true
	}
	return typed(word), false
}

// hint says what to type in place of a word that does not have the type.
func (t argumentType) hint(name, word string) string {
	hint := fmt.Sprintf("%s takes %s", name, t)
	switch t {
	case booleanArgument:
		if b, err := strconv.ParseBool(word); err == nil {
			hint += fmt.Sprintf(": write %s=%t", name, b)
		}
	case sizeArgument:
		if n, err := units.Size(word); err == nil {
			hint += fmt.Sprintf(": write %s=%d", name, n)
		}
	case durationArgument:
		if ms, ok := parseMilliseconds(word); ok {
			hint += fmt.Sprintf(": write %s=%d", name, ms)
		}
	}
	return hint
}

// parseMilliseconds parses a duration with a unit, if it is a whole number of milliseconds.
func parseMilliseconds(word string) (ms int64, ok bool) {
	d, err := units.Duration(word)
	return d.Milliseconds(), err == nil && d%time.Millisecond == 0
}

// definition holds the arguments of a queue or exchange, or the settings of a policy. The broker
// alone decides whether they are valid; the hints explain its answer.
type definition struct {
	table map[string]any
	hints []string
}

func (d *definition) add(name, word string, t argumentType) {
	if d.table == nil {
		d.table = map[string]any{}
	}
	var ok bool
	if d.table[name], ok = t.parse(word); !ok {
		d.hints = append(d.hints, t.hint(name, word))
	}
}

// definition returns the arguments of a queue or exchange.
func (a arguments) definition() (d definition) {
	for _, name := range slices.Sorted(maps.Keys(a.Argument)) {
		d.add(name, a.Argument[name], typeOfArgument(name))
		if meant := argumentName(strings.ReplaceAll(strings.ToLower(name), "_", "-")); meant != name && typeOfArgument(meant) != "" {
			d.hints = append(d.hints, fmt.Sprintf("%s has no effect: write %s", name, meant))
		}
	}
	return d
}

func policyDefinition(settings map[string]string) (d definition) {
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		d.add(key, settings[key], typeOfArgument(argumentName(key)))
	}
	return d
}

// argumentName returns the argument for a policy key, which may already have the prefix x-.
func argumentName(key string) string {
	if key = strings.TrimPrefix(key, "x-"); key == "alternate-exchange" {
		return key
	}
	return "x-" + key
}

// explain adds the hints to the broker's refusal, or prints them as warnings if there was none.
func (d *definition) explain(err error, warnings io.Writer) error {
	for _, hint := range d.hints {
		if err == nil {
			warn(warnings, hint)
		} else if errors.Is(err, client.ErrPreconditionFailed) {
			err = fmt.Errorf("%w; %s", err, hint)
		}
	}
	return err
}
