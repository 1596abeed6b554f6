package rabbitconf

import (
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"
)

// entry is one setting, or an include line.
type entry struct {
	key   string // in lower case, except for the names of users and scopes; "" for an include line
	value string
	where string // FILE:LINE, or the name of a variable
}

const blanks = " \t\r\u00a0" // text copied from a web page has no-break spaces

// parse returns the entries of a file in the syntax of rabbitmq.conf.
func parse(file, text string) (list []entry, err error) {
	for number := 1; text != ""; {
		where := fmt.Sprintf("%s:%d", file, number)
		e, rest, err := parseLine(strings.TrimLeft(text, blanks))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", where, err)
		}
		if e != (entry{}) {
			e.where = where
			list = append(list, e)
		}
		number += strings.Count(text[:len(text)-len(rest)], "\n")
		text = rest
	}
	return list, nil
}

var errErlang = errors.New("cannot read settings in Erlang syntax here; write them as KEY = VALUE, or move them to advanced.config")

// parseLine parses the first line of text, and the further lines of a quoted value. The entry is zero
// for a blank line or a comment.
func parseLine(text string) (e entry, rest string, err error) {
	line, rest, _ := strings.Cut(text, "\n")
	line = withoutComment(line)
	key, value, isSetting := strings.Cut(line, "=")
	switch words := strings.Fields(line); {
	case line == "":
		return e, rest, nil
	case line[0] == '[' || line[0] == '%':
		return e, "", errErlang
	case !isSetting && len(words) == 2 && words[0] == "include":
		return entry{value: words[1]}, rest, nil
	case !isSetting || !isKey(strings.TrimRight(key, blanks)):
		return e, "", errors.New("the line must have the form KEY = VALUE")
	}
	e = entry{key: normalKey(strings.TrimRight(key, blanks)), value: strings.TrimLeft(value, blanks)}
	if e.value == "" {
		return e, "", fmt.Errorf("%s has no value; put a value that contains # in single quotes", e.key)
	}
	if quoted, after, ok := cutQuoted(strings.TrimLeft(text[len(key)+1:], blanks)); ok {
		if line, rest, _ = strings.Cut(after, "\n"); withoutComment(line) != "" {
			return e, "", fmt.Errorf("%s has text after its closing quote", e.key)
		}
		e.value = quoted
	}
	if !utf8.ValidString(e.value) || strings.Contains(e.value, "\x00") {
		return e, "", fmt.Errorf("the value of %s is not UTF-8 text", e.key)
	}
	return e, rest, nil
}

func withoutComment(line string) string {
	line, _, _ = strings.Cut(line, "#")
	return strings.Trim(line, blanks)
}

// cutQuoted splits off a value in one or three single quotes. As in RabbitMQ, double quotes and a quote
// that is never closed are part of a value.
func cutQuoted(text string) (value, rest string, ok bool) {
	if inner, ok := strings.CutPrefix(text, "'''"); ok {
		if value, rest, ok = strings.Cut(inner, "'''"); ok {
			return strings.Trim(value, "\r\n"), rest, true
		}
	}
	if inner, ok := strings.CutPrefix(text, "'"); ok {
		return strings.Cut(inner, "'")
	}
	return "", "", false
}

const (
	maxKeyBytes = 512
	letters     = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
	digits      = "0123456789"
)

// isWord reports whether text has only letters, digits, underscores and the characters in extra.
func isWord(text, extra string) bool {
	return text != "" && strings.Trim(text, letters+digits+"_"+extra) == ""
}

func isKey(text string) bool {
	for word := range strings.SplitSeq(strings.ReplaceAll(text, `\.`, "_"), ".") {
		if !isWord(word, "-") {
			return false
		}
	}
	return len(text) <= maxKeyBytes
}

func normalKey(key string) string {
	key = strings.ReplaceAll(key, `\.`, ".")
	for _, prefix := range []string{"loopback_users.", "default_user_tags.", aliasPrefix} {
		if len(key) > len(prefix) && strings.EqualFold(key[:len(prefix)], prefix) {
			return prefix + key[len(prefix):]
		}
	}
	if group, name, ok := strings.Cut(key, "_endpoint_params."); ok {
		return strings.ToLower(group) + "_endpoint_params." + name
	}
	return strings.ToLower(key)
}

const maxReferenceDepth = 16

// expander replaces each $(NAME) with the value of another key, or else of an environment variable.
type expander struct {
	entries map[string]entry
	env     map[string]string
	work    int // bytes read so far
}

func (x *expander) expand(value string, depth int) (string, error) {
	x.work += len(value)
	if depth > maxReferenceDepth || x.work > 4*maxBytes {
		return "", errors.New("its references are circular or too large")
	}
	var out strings.Builder
	for {
		before, after, _ := strings.Cut(value, "$(")
		name, after, closed := strings.Cut(after, ")")
		if !closed {
			return out.String() + value, nil
		}
		text, set := x.env[name]
		if other, ok := x.entries[name]; ok {
			var err error
			if text, err = x.expand(other.value, depth+1); err != nil {
				return "", err
			}
		} else if !set {
			return "", fmt.Errorf("the environment variable %.60q is not set", name)
		} else {
			x.work += len(text)
			if x.work > 4*maxBytes {
				return "", errors.New("its references are too large")
			}
		}
		out.WriteString(before + text)
		value = after
	}
}
