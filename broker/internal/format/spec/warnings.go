package spec

import (
	"fmt"
	"slices"
	"strings"
)

// Warnings describes what is probably wrong with a valid shovel or upstream, which may be redacted.
func Warnings(value string) (warnings []string) {
	value = strings.NewReplacer(":"+hidden+"@", "@", "="+hidden, "=").Replace(value)
	var uris []URI
	if s, err := Parse(value); err == nil {
		uris, warnings = slices.Concat(s.Source.URIs, s.Destination.URIs), s.loopWarnings()
	} else if u, err := ParseUpstream(value, ""); err == nil {
		if uris = u.URIs; u.MessageTTL == 0 {
			warnings = append(warnings, "with a message-ttl of 0, the upstream drops an exchange's messages whenever the link is busy")
		}
	}
	for _, u := range uris {
		for _, name := range u.ignored {
			warnings = append(warnings, fmt.Sprintf("the URI parameter %.40q is unknown, and has no effect", name))
		}
	}
	return slices.Compact(warnings)
}

func (s *Spec) loopWarnings() []string {
	from, to := &s.Source, &s.Destination
	queue := to.Queue
	if to.Exchange != nil && *to.Exchange == "" && to.Key != nil {
		queue = *to.Key
	}
	if queue == "" || queue != from.Queue {
		return nil
	}
	for _, a := range from.URIs {
		for _, b := range to.URIs {
			if a.Local == b.Local && a.Vhost == b.Vhost && (a.Local || a.Address == b.Address) {
				return []string{fmt.Sprintf("the source and the destination are the same queue, %q, so its messages "+
					"circulate until the shovel is deleted or reaches src-delete-after", queue)}
			}
		}
	}
	return nil
}
