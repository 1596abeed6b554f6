package spec

import (
	"fmt"
	"slices"
	"strings"
)

// Warnings describes what is probably wrong with a valid definition, which may be redacted.
func Warnings(value string) (warnings []string) {
	s, err := Parse(strings.NewReplacer(":"+hidden+"@", "@", "="+hidden, "=").Replace(value))
	if err != nil {
		return nil
	}
	for _, u := range slices.Concat(s.Source.URIs, s.Destination.URIs) {
		for _, name := range u.ignored {
			warnings = append(warnings, fmt.Sprintf("the URI parameter %.40q is unknown, and has no effect", name))
		}
	}
	return append(s.loopWarnings(), slices.Compact(warnings)...)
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
