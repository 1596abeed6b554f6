package mqttsession

import (
	"slices"
	"sort"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/command"
	"github.com/warrenmq/warren/protocol/mqtt/topic"
)

// MaxFormer limits the former subscriptions of a session.
const MaxFormer = 1024

// maxScanned is the number of filters up to which comparing each is faster than searching.
const maxScanned = 4

// Subscriptions is an immutable list in the order of its filters, which are unique. It is public as
// fsm.MQTTSubscriptions, with every exported method.
type Subscriptions []command.MQTTSubscription

// Find returns the position of a filter.
func (l Subscriptions) Find(filter string) (at int, found bool) {
	return slices.BinarySearchFunc(l, filter,
		func(x command.MQTTSubscription, filter string) int { return strings.Compare(x.Filter, filter) })
}

// With returns the list with subscriptions added in turn, and those that they have replaced.
func (l Subscriptions) With(added []command.MQTTSubscription) (list Subscriptions, replaced []command.MQTTSubscription) {
	if len(added) == 0 {
		return l, nil
	}
	added = slices.Clone(added)
	slices.SortStableFunc(added, func(a, b command.MQTTSubscription) int { return strings.Compare(a.Filter, b.Filter) })
	list = make(Subscriptions, 0, len(l)+len(added))
	for _, x := range added {
		at, found := l.Find(x.Filter)
		if found {
			at++
		}
		list, l = append(list, l[:at]...), l[at:]
		if last := len(list) - 1; last >= 0 && list[last].Filter == x.Filter {
			replaced, list = append(replaced, list[last]), list[:last]
		}
		x.Filter = strings.Clone(x.Filter)
		list = append(list, x)
	}
	if list = append(list, l...); len(replaced) > len(list) {
		list = slices.Clone(list) // frees the unused capacity
	}
	return list, replaced
}

// Without returns the list without some filters, and the subscriptions that it had for them.
func (l Subscriptions) Without(filters []string) (list Subscriptions, removed []command.MQTTSubscription) {
	var kept []Subscriptions
	for _, filter := range slices.Sorted(slices.Values(filters)) {
		if at, found := l.Find(filter); found {
			kept, removed, l = append(kept, l[:at]), append(removed, l[at]), l[at+1:]
		}
	}
	if len(removed) == 0 {
		return l, nil
	}
	return slices.Concat(append(kept, l)...), removed
}

// WithFormer is With for a list of former subscriptions. It adds those of ended that current lacks or
// has with a lower QoS, except shared ones, and keeps at most fsm.MaxFormerMQTTSubscriptions.
func (l Subscriptions) WithFormer(ended []command.MQTTSubscription, current Subscriptions) Subscriptions {
	l, _ = l.With(slices.DeleteFunc(slices.Clone(ended), func(x command.MQTTSubscription) bool {
		at, found := current.Find(x.Filter)
		return found && current[at].QoS >= x.QoS || topic.IsShared(x.Filter)
	}))
	if len(l) > MaxFormer {
		return slices.Clone(l[:MaxFormer])
	}
	return l
}

// Shared returns the shared subscriptions.
func (l Subscriptions) Shared() Subscriptions { return l.continuing(0, "$share/") }

// continuing returns the filters that have text at an offset. All must be equal before it.
func (l Subscriptions) continuing(offset int, text string) Subscriptions {
	l = l[sort.Search(len(l), func(i int) bool { return l[i].Filter[offset:] >= text }):]
	return l[:sort.Search(len(l), func(i int) bool { return !strings.HasPrefix(l[i].Filter[offset:], text) })]
}

// Match calls found for each subscription that matches a valid topic and is not shared. It visits
// only the filters whose first levels match. It subtracts its steps from budget, and stops early if that
// becomes negative.
func (l Subscriptions) Match(name string, budget *int, found func(*command.MQTTSubscription)) {
	l.descend(0, name, budget, func(x *command.MQTTSubscription) {
		if !topic.IsShared(x.Filter) && (x.Filter == name || topic.Match(x.Filter, name)) {
			found(x)
		}
	})
}

// descend visits at least the filters that match rest from an offset on, each once.
func (l Subscriptions) descend(offset int, rest string, budget *int, visit func(*command.MQTTSubscription)) {
	*budget--
	if *budget < 0 {
		return
	}
	if len(l) <= maxScanned {
		for i := range l {
			visit(&l[i])
		}
		return
	}
	l.visitEnding(offset, "#", visit)
	level, rest, more := strings.Cut(rest, "/")
	for _, word := range [...]string{"+", level} {
		if next, end := l.continuing(offset, word), offset+len(word); more {
			next.continuing(end, "/").descend(end+1, rest, budget, visit)
		} else {
			next.visitEnding(end, "", visit)
			next.visitEnding(end, "/#", visit)
		}
	}
}

func (l Subscriptions) visitEnding(offset int, text string, visit func(*command.MQTTSubscription)) {
	if l = l.continuing(offset, text); len(l) > 0 && len(l[0].Filter) == offset+len(text) {
		visit(&l[0])
	}
}

func (l Subscriptions) valid() bool {
	for i, x := range l {
		if !ValidSubscription(x) || i > 0 && l[i-1].Filter >= x.Filter {
			return false
		}
	}
	return true
}
