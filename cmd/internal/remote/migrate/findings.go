package migrate

import (
	"slices"
	"strings"
)

// Finding is a remark on a migration, with the objects that it applies to.
type Finding struct {
	Text    string   `json:"text"`
	Objects []string `json:"objects,omitempty"`
}

// findings groups objects by remark, in the order of first mention.
type findings struct {
	list  []Finding
	index map[string]int
}

func (f *findings) add(text string, objects ...string) {
	i, ok := f.index[text]
	if !ok {
		if f.index == nil {
			f.index = map[string]int{}
		}
		i, f.index[text] = len(f.list), len(f.list)
		f.list = append(f.list, Finding{Text: text})
	}
	f.list[i].Objects = append(f.list[i].Objects, objects...)
}

// all never returns nil, so that JSON shows an empty list.
func (f *findings) all() []Finding { return append([]Finding{}, slices.Clip(f.list)...) }

// remarks are the findings of a plan.
type remarks struct {
	skipped     findings // what is not migrated
	differences findings // what behaves differently, or needs the operator's attention
}

// notifier passes findings to an observer, each only once.
type notifier struct {
	observer Observer
	known    map[string]bool
}

// newNotifier returns a notifier that does not repeat the findings of a plan.
func newNotifier(observer Observer, plan *remarks) *notifier {
	n := &notifier{observer: observer, known: map[string]bool{}}
	for _, line := range lines(plan.skipped, plan.differences) {
		n.known[line] = true
	}
	return n
}

func (n *notifier) report(r *remarks) {
	for _, line := range lines(r.skipped, r.differences) {
		n.once(line)
	}
}

// maxKnownNotices bounds the memory of a run that follows a source with short-lived queues.
const maxKnownNotices = 1 << 18

func (n *notifier) once(line string) {
	if n.known[line] {
		return
	}
	if len(n.known) >= maxKnownNotices {
		clear(n.known)
	}
	n.known[line] = true
	n.observer.Notice(line)
}

// lines returns one line for each object of each finding, without message counts, which change.
func lines(groups ...findings) (all []string) {
	for _, group := range groups {
		for _, f := range group.list {
			if len(f.Objects) == 0 {
				all = append(all, f.Text)
			}
			for _, object := range f.Objects {
				object, _, _ = strings.Cut(object, holdingPrefix)
				all = append(all, object+": "+f.Text)
			}
		}
	}
	return all
}
