package command

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/base/wire"
)

// CheckTags validates the tags of a user or a vhost.
func CheckTags(tags []string) Result {
	if len(tags) > MaxUserTags {
		return Refuse(PreconditionFailed, "a user may have at most %d tags, not %d", MaxUserTags, len(tags))
	}
	for _, tag := range tags {
		if r := CheckLabel("tag", tag); r.Code != OK {
			return r
		}
		if strings.Contains(tag, ",") {
			return Refuse(PreconditionFailed, "tag '%s' contains a comma: give each tag separately", tag)
		}
	}
	return Result{}
}

// CheckLabel validates a user name or a tag.
func CheckLabel(kind, text string) Result {
	if text == "" {
		return Refuse(PreconditionFailed, "a %s must not be empty", kind)
	}
	if problem := TextProblem(text, MaxNameBytes); problem != "" {
		return Refuse(PreconditionFailed, "a %s %s", kind, problem)
	}
	return Result{}
}

// TextProblem returns the rule that text breaks, or "" if it is valid. It never quotes the text.
// The set of control characters is the same in all Unicode versions.
func TextProblem(text string, limit int) string {
	switch {
	case len(text) > limit:
		return fmt.Sprintf("must be at most %d bytes long, not %d", limit, len(text))
	case !utf8.ValidString(text):
		return "must be valid UTF-8"
	case strings.ContainsFunc(text, unicode.IsControl):
		return "must not contain control characters, such as a line break"
	}
	return ""
}

func appendStrings(b []byte, texts ...string) []byte {
	for _, s := range texts {
		b = wire.AppendString(b, s)
	}
	return b
}

func (d *Decoder) tags() (tags []string) {
	for n := d.Array(); n > 0 && !d.Failed(); n-- {
		tags = append(tags, d.Str())
	}
	return tags
}

// maxArgumentBytes limits the encoded arguments of a queue, exchange or binding.
const maxArgumentBytes = 128 << 10

// CheckNames refuses names that are too long and arguments that are too long or malformed.
func CheckNames(arguments []byte, names ...string) Result {
	for _, name := range names {
		if len(name) > MaxNameBytes {
			return Refuse(PreconditionFailed, "a name of %d bytes is longer than %d", len(name), MaxNameBytes)
		}
	}
	if len(arguments) > maxArgumentBytes {
		return Refuse(PreconditionFailed, "arguments of %d bytes are longer than %d", len(arguments), maxArgumentBytes)
	}
	if _, ok := table.Parse(arguments, nil); !ok {
		return Refuse(PreconditionFailed, "the arguments are not a field table")
	}
	return Result{}
}
