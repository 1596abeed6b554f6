package definitions

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/internal/format/jsontable"
)

// ownNotes is the key of the list in which an export names what JSON cannot represent.
const ownNotes = "warren_notes"

// The state machine's size limits for a declaration's arguments and a policy's definition.
const (
	maxArgumentBytes   = 128 << 10
	maxDefinitionBytes = 16 << 10
)

// exportNote names an object that an export omits, or that an import recreates with other bytes.
type exportNote struct {
	Section string `json:"section"`
	Vhost   string `json:"vhost,omitempty"`
	Name    string `json:"name"`
	Omitted bool   `json:"omitted"`
	Reason  string `json:"reason"`
}

// admits reports whether an object can be exported, and notes why it cannot or what changes. names
// are the object's other texts.
func (x *Exported) admits(s section, vhost, name string, fields map[string]any, names ...string) bool {
	limit := maxArgumentBytes
	if s == policies || s == parameters {
		limit = maxDefinitionBytes
	}
	reason, omitted := checkExport(fields, limit, append(names, name))
	if reason != "" {
		if !utf8.ValidString(name) {
			name = strings.Trim(strconv.Quote(name), `"`)
		}
		x.notes = append(x.notes, exportNote{s.name, vhost, name, omitted, reason})
	}
	return !omitted
}

// checkExport returns why an import would refuse or change an object's JSON form, or "".
func checkExport(fields map[string]any, maxTableBytes int, names []string) (reason string, refused bool) {
	if slices.ContainsFunc(names, func(name string) bool { return !utf8.ValidString(name) }) {
		return "a name or key is not UTF-8, which JSON requires", true
	}
	if len(fields) == 0 {
		return "", false
	}
	imported := decodeJSON[map[string]any](encode(fields))
	switch table, err := jsontable.Encode(imported); {
	case len(fields) > maxKeys:
		return fmt.Sprintf("it has more than %d arguments", maxKeys), true
	case err != nil || len(imported) < len(fields):
		return "the names of its arguments are not UTF-8, which JSON requires", true
	case len(table) > maxTableBytes:
		return fmt.Sprintf("its arguments would exceed %d bytes with JSON's types", maxTableBytes), true
	case !isUTF8(fields):
		return "bytes in its arguments are not UTF-8, and are replaced by U+FFFD", false
	}
	return "", false
}

// isUTF8 reports whether all strings and keys in a decoded value are valid UTF-8.
func isUTF8(value any) bool {
	switch v := value.(type) {
	case string:
		return utf8.ValidString(v)
	case []any:
		return !slices.ContainsFunc(v, func(item any) bool { return !isUTF8(item) })
	case map[string]any:
		for key, item := range v {
			if !utf8.ValidString(key) || !isUTF8(item) {
				return false
			}
		}
	}
	return true
}

// reportNotes repeats the notes of an export in the import's report.
func (p *planner) reportNotes(list value) {
	if !list.isList() {
		return
	}
	for v := range list.children {
		if len(v.raw()) > maxEntryBytes {
			continue
		}
		n := decodeJSON[exportNote](v.raw())
		at := slices.IndexFunc(sections, func(s section) bool { return s.name == n.Section })
		if at < 0 {
			continue
		}
		note := Note{at: v, Path: n.Section, Kind: sections[at].kind, Vhost: n.Vhost, Name: n.Name, Reason: n.Reason}
		if !n.Omitted {
			p.warnings.add(note)
			continue
		}
		note.Reason = "the export omits it: " + n.Reason
		p.skipped.add(note)
		p.counts[n.Section].Skipped++
		p.unserved[reference{sections[at], cmp.Or(p.vhost, n.Vhost), n.Name}] = true
	}
}
