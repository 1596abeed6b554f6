package management

import (
	"bytes"
	"cmp"
	"strings"

	"github.com/warrenmq/warren/fsm"
)

// bindingKeys reads the fields by which lists of bindings are commonly sorted.
var bindingKeys = map[string]func(*fsm.BindingInfo) sortKey{
	"vhost":       func(b *fsm.BindingInfo) sortKey { return textKey(b.Vhost) },
	"source":      func(b *fsm.BindingInfo) sortKey { return textKey(b.Source) },
	"destination": func(b *fsm.BindingInfo) sortKey { return textKey(b.Destination) },
	"routing_key": func(b *fsm.BindingInfo) sortKey { return textKey(b.Key) },
}

// bindingsWhere responds with the bindings in vhosts that satisfy keep.
func (c *call) bindingsWhere(vhosts []fsm.VhostInfo, keep func(*fsm.BindingInfo) bool) error {
	return listing[fsm.BindingInfo]{
		rows: func(visit func(*fsm.BindingInfo)) {
			for _, v := range vhosts {
				c.inspection.VisitBindings(v, func(b *fsm.BindingInfo) {
					if keep(b) {
						visit(b)
					}
				})
			}
		},
		order: func(a, b *fsm.BindingInfo) int {
			return cmp.Or(strings.Compare(a.Vhost, b.Vhost), strings.Compare(a.Source, b.Source),
				strings.Compare(a.Destination, b.Destination), cmp.Compare(a.Kind, b.Kind),
				strings.Compare(a.Key, b.Key), bytes.Compare(a.Arguments, b.Arguments))
		},
		matches: func(b *fsm.BindingInfo, match matcher) bool { return match.anyOf(b.Source, b.Destination, b.Key) },
		key:     func(field string) func(*fsm.BindingInfo) sortKey { return bindingKeys[field] },
		item:    binding,
	}.respond(c)
}
