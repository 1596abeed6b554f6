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
	"github.com/warrenmq/warren/cmd/internal/host/units"
)

const queueTypeArgument = "x-queue-type"

// arguments is the --argument flag, shared by the commands that take AMQP arguments.
type arguments struct {
	Argument map[string]string `placeholder:"KEY=VALUE" mapsep:"none" help:"AMQP argument (repeatable). Unquoted true, false and integers without a leading 0 or + are typed; other values are strings. Times are in milliseconds."`
}

// table returns the arguments of a binding. It infers their types in the same way as for the
// headers of a published message, so that a binding and a header with the same text match.
func (a arguments) table() map[string]any {
	if len(a.Argument) == 0 {
		return nil
	}
	t := map[string]any{}
	for k, word := range a.Argument {
		t[k] = inferType(word)
	}
	return t
}

// inferType gives a command-line value its AMQP type. A value is a number only if it formats back
// to the same text, so postal codes and telephone numbers remain strings.
func inferType(word string) any {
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
	countArgument    argumentType = "an integer"
	sizeArgument     argumentType = "an integer number of bytes"
	durationArgument argumentType = "an integer number of milliseconds"
)

// typeOfArgument returns the type of a queue or exchange argument, or "" if it is not known.
func typeOfArgument(name string) argumentType {
	switch name {
	case "alternate-exchange", "x-dead-letter-exchange", "x-dead-letter-routing-key", "x-dead-letter-strategy",
		"x-deduplication-header", "x-group-key", "x-overflow", queueTypeArgument, "x-delayed-retry-type",
		"hash-header", "hash-property", "x-cache-persistence", "x-max-age",
		"x-federation-upstream", "x-federation-upstream-set", "x-federation-upstream-pattern":
		return textArgument
	case "x-single-active-consumer", "x-message-deduplication":
		return booleanArgument
	case "x-max-length", "x-max-in-memory-length", "x-max-priority", "x-delivery-limit", "x-delayed-retry-multiplier",
		"x-deduplication-size", "x-queue-version", "x-quorum-initial-group-size", "x-target-group-size", "x-cache-size":
		return countArgument
	case "x-max-length-bytes", "x-max-in-memory-bytes", "x-stream-max-segment-size-bytes":
		return sizeArgument
	case "x-message-ttl", "x-expires", "x-consumer-timeout", "x-consumer-disconnected-timeout",
		"x-delayed-retry-min", "x-delayed-retry-max", "x-deduplication-window", "x-cache-ttl":
		return durationArgument
	}
	return ""
}

// typeOfPolicyKey is typeOfArgument for the key of a policy.
func typeOfPolicyKey(key string) argumentType {
	switch key {
	case "delivery-rate", "delivery-rate-per-key", "fair-key", "deliver-at-header":
		return textArgument
	case "max-unacked", "max-unacked-per-key":
		return countArgument
	}
	return typeOfArgument(argumentName(key))
}

// parse converts a command-line value and reports whether it is valid for the type.
func (t argumentType) parse(word string) (value any, ok bool) {
	switch t {
	case "":
		return inferType(word), true
	case textArgument:
		return unquoted(word), true
	case booleanArgument:
		return inferType(word), word == "true" || word == "false"
	}
	if n, err := units.Int(word, 64); err == nil {
		return n, true
	}
	return inferType(word), false
}

// hint suggests a replacement for a value that is not valid for the type.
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

// definition holds the arguments of a queue or exchange, or the settings of a policy. Only the
// broker decides whether they are valid. The hints field describes likely mistakes, to help explain
// a rejection.
type definition struct {
	table map[string]any
	hints []string
	// misspelled holds hints that only explain a rejection; see diagnosis.Declaration for the warnings.
	misspelled []string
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
		if intended := argumentName(strings.ReplaceAll(strings.ToLower(name), "_", "-")); intended != name && typeOfArgument(intended) != "" {
			d.misspelled = append(d.misspelled, fmt.Sprintf("%s has no effect: write %s", name, intended))
		}
	}
	return d
}

func policyDefinition(settings map[string]string) (d definition) {
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		d.add(key, settings[key], typeOfPolicyKey(key))
	}
	return d
}

// argumentName returns the name of the queue or exchange argument that corresponds to a policy key.
// The key may already have the prefix x-.
func argumentName(key string) string {
	if key = strings.TrimPrefix(key, "x-"); key == "alternate-exchange" {
		return key
	}
	return "x-" + key
}

// explain appends the hints about likely mistakes to the broker's error, or prints them as warnings
// if err is nil.
func (d *definition) explain(err error, warnings io.Writer) error {
	if err == nil {
		warnAll(warnings, d.hints)
	} else if errors.Is(err, client.ErrPreconditionFailed) {
		for _, hint := range slices.Concat(d.hints, d.misspelled) {
			err = fmt.Errorf("%w; %s", err, hint)
		}
	}
	return err
}
