package definitions

import (
	"encoding/json"
	"math"
	"strconv"

	"github.com/warrenmq/warren/broker/internal/format/jsontable"
	"github.com/warrenmq/warren/fsm"
)

// exportBindingArguments returns a binding's arguments for an export. A whole float keeps its
// fraction, because an integer would match other headers.
func exportBindingArguments(table []byte) map[string]any {
	arguments := jsontable.Decode(table)
	for name, v := range arguments {
		if f, ok := v.(float64); ok && f == math.Trunc(f) && math.Abs(f) <= math.MaxInt64 {
			arguments[name] = json.Number(strconv.FormatFloat(f, 'f', 1, 64))
		}
	}
	return arguments
}

// bindingIdentity identifies a binding within its vhost.
type bindingIdentity struct {
	source, destination, key string
	kind                     fsm.DestinationKind
	arguments                string // a field table
}

// exportedBindings returns the bindings of a vhost that have arguments, as an import of their export
// would declare them. JSON has fewer types than a field table, so that may be another binding.
func exportedBindings(state fsm.Draft, vhost uint64) map[bindingIdentity]bool {
	set := map[bindingIdentity]bool{}
	for _, b := range state.Bindings(vhost) {
		if len(b.Arguments) == 0 {
			continue
		}
		text := encode(exportBindingArguments(b.Arguments))
		if table, err := jsontable.Encode(decodeJSON[map[string]any](text)); err == nil {
			set[bindingIdentity{b.Source, b.Destination, b.Key, b.Kind, string(table)}] = true
		}
	}
	return set
}

// isExported reports whether c is the export of a binding that exists already.
func (p *planner) isExported(vhost uint64, c fsm.PutBinding) bool {
	if len(c.Arguments) == 0 {
		return false
	}
	if p.exported[vhost] == nil {
		p.exported[vhost] = exportedBindings(p.draft, vhost)
	}
	return p.exported[vhost][bindingIdentity{c.Source, c.Destination, c.Key, c.Kind, string(c.Arguments)}]
}
