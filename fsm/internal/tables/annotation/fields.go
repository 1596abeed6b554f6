package annotation

import (
	"bytes"
	"maps"
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/table"
)

// The headers that the broker writes or acts on. Annotating needs only the read permission, so it
// must not forge a message's history, delay it, or make another message count as its duplicate.
var (
	reservedNames = []string{"x-death", "x-opt-deaths", "x-delay", "x-deduplication-header", "x-cache-ttl",
		"x-delivery-count", "x-acquired-count", "x-exchange", "x-routing-key", "x-cc", "x-basic-type",
		"x-message-id", "x-correlation-id", "x-warren-amqp10"}
	reservedPrefixes = []string{"x-first-death-", "x-last-death-", "x-stream-", "x-shovelled"}
)

// Protected counts the queues and exchanges of a vhost that group, deduplicate or hash by each
// header. A dead letter may reach any of them. The zero value is empty.
type Protected map[string]int

// Count adds a use of a header if sign is 1, and removes one if it is -1.
func (p *Protected) Count(name string, sign int) {
	if !strings.HasPrefix(name, "x-") {
		return
	}
	if *p == nil {
		*p = Protected{}
	}
	(*p)[name] += sign
	if (*p)[name] == 0 {
		delete(*p, name)
	}
}

// CountArgument is Count for the header that an argument names, if it is present.
func (p *Protected) CountArgument(arguments []byte, argument string, sign int) {
	if !bytes.Contains(arguments, []byte(argument)) { // most declarations need no parsing
		return
	}
	fields, _ := table.Parse(arguments, nil)
	if f := table.Find(fields, argument); f != nil {
		p.Count(string(f.Value), sign)
	}
}

func (p Protected) allows(name string) bool {
	hasPrefix := func(prefix string) bool { return strings.HasPrefix(name, prefix) }
	return hasPrefix("x-") && p[name] == 0 && !slices.Contains(reservedNames, name) &&
		!slices.ContainsFunc(reservedPrefixes, hasPrefix)
}

// Merge returns a new table, sorted by name, with the last value of each name in old and added. Of
// added, it ignores reserved, protected and ignored names, and everything from the first malformed
// field.
func Merge(old, added []byte, protected Protected, ignored ...string) (merged []byte) {
	fields, _ := table.Parse(old, nil)
	kept := len(fields)
	fields, _ = table.Parse(added, fields)
	latest := map[string]*table.Field{}
	for i := range fields {
		if f := &fields[i]; i < kept || protected.allows(f.Name) && !slices.Contains(ignored, f.Name) {
			latest[f.Name] = f
		}
	}
	for _, name := range slices.Sorted(maps.Keys(latest)) {
		merged = latest[name].Append(merged)
	}
	return bytes.Clone(merged) // without spare capacity, which no limit counts
}

// Valid reports whether fields is a non-empty result of Merge.
func Valid(fields []byte) bool {
	return len(fields) > 0 && bytes.Equal(fields, Merge(nil, fields, nil))
}

// Apply returns a copy of encoded properties in which a result of Merge replaces the headers of the
// same names. Malformed properties are returned unchanged.
func Apply(properties, annotations []byte) []byte {
	encoded, _, _ := table.HeadersAndMode(properties)
	headers, ok := table.Parse(encoded, nil)
	if !ok {
		return properties
	}
	added, _ := table.Parse(annotations, nil)
	byName := func(f table.Field, name string) int { return strings.Compare(f.Name, name) }
	merged := make([]byte, 0, len(encoded)+len(annotations))
	for _, h := range headers {
		if _, replaced := slices.BinarySearchFunc(added, h.Name, byName); !replaced {
			merged = h.Append(merged)
		}
	}
	return table.WithHeaders(properties, append(merged, annotations...))
}
