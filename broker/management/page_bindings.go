package management

import (
	"github.com/warrenmq/warren/fsm"
)

// bindingKeys reads the fields by which lists of bindings are commonly sorted.
var bindingKeys = map[string]func(*fsm.BindingInfo) sortKey{
	"vhost":       func(b *fsm.BindingInfo) sortKey { return textKey(b.Vhost) },
	"source":      func(b *fsm.BindingInfo) sortKey { return textKey(b.Source) },
	"destination": func(b *fsm.BindingInfo) sortKey { return textKey(b.Destination) },
	"routing_key": func(b *fsm.BindingInfo) sortKey { return textKey(b.Key) },

	"destination_type": func(b *fsm.BindingInfo) sortKey { return textKey(destinationType(b.Kind)) },
}

// bindingList responds with bindings. Each part holds those of one vhost.
func (c *call) bindingList(parts ...fsm.Listing[fsm.BindingInfo]) error {
	return listResponse[fsm.BindingInfo]{
		parts:    parts,
		sortedBy: "source",
		matches:  func(b *fsm.BindingInfo, match matcher) bool { return match.anyOf(b.Source, b.Destination, b.Key) },
		key:      func(field string) func(*fsm.BindingInfo) sortKey { return bindingKeys[field] },
		item:     binding,
	}.respond(c)
}
