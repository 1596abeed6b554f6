package policy

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/command"
	"github.com/warrenmq/warren/fsm/internal/rules/imagecheck"
	"github.com/warrenmq/warren/fsm/store"
)

// Images is the part of a snapshot that holds the policies. The encoded fields of the structs in
// this file must never change.
type Images []Image

// KeptImages lists the streams of the policies that have kept any; see KeepStream.
type KeptImages []KeptImage

type Image struct {
	Vhost      uint64
	Operator   bool
	Name       string
	Pattern    string
	ApplyTo    string
	Priority   int64
	Definition []byte
}

type KeptImage struct {
	Vhost    uint64
	Operator bool
	Policy   string
	Streams  []uint64
}

// CombinableImages names the user policies that were created from feature.CombinedPolicies on.
type CombinableImages []CombinableImage

type CombinableImage struct {
	Vhost  uint64
	Policy string
}

// MatchesImage holds the policies of all objects of a vhost.
type MatchesImage struct {
	Vhost   uint64
	Matches []uint64 // a matchList
}

// Matches returns the policies of all objects, if matching them could delay the loading of a snapshot.
func (s *Set) Matches(objects Objects) (_ MatchesImage, costly bool) {
	if !s.lists.mayBeCostly(objects.Count) {
		return MatchesImage{}, false
	}
	var matches []objectMatch
	for o := range objects.All {
		if o.Policies != nil {
			matches = append(matches, objectMatch{o.Number, o.Policies.selected()})
		}
	}
	return MatchesImage{Vhost: s.number, Matches: s.lists.pack(matches)}, true
}

// UseMatches has Set.Initial answer from the images until end is called.
func (t *Table) UseMatches(images []MatchesImage) (end func()) {
	for _, i := range images {
		if s := t.sets[i.Vhost]; s != nil {
			s.matched = &command.Matched{Upto: math.MaxUint64, Matches: i.Matches}
		}
	}
	return func() {
		for _, s := range t.sets {
			s.matched = nil
		}
	}
}

// View returns the policies in no order. The results share only immutable data with the table.
func (t *Table) View() (all Images, kept KeptImages, combinable CombinableImages) {
	for number, s := range t.sets {
		for _, p := range s.All() {
			all = append(all, Image{Vhost: number, Operator: p.operator, Name: p.name, Pattern: p.pattern,
				ApplyTo: p.applyTo, Priority: p.priority, Definition: p.definition})
			if len(p.keptStreams) > 0 {
				kept = append(kept, KeptImage{Vhost: number, Operator: p.operator, Policy: p.name, Streams: p.keptStreams})
			}
			if p.combinable {
				combinable = append(combinable, CombinableImage{Vhost: number, Policy: p.name})
			}
		}
	}
	slices.SortStableFunc(kept, func(a, b KeptImage) int { return cmp.Compare(a.Vhost, b.Vhost) })
	slices.SortStableFunc(combinable, func(a, b CombinableImage) int { return cmp.Compare(a.Vhost, b.Vhost) })
	return all, kept, combinable
}

// Load adds the policies of a snapshot to the sets of their vhosts.
func (t *Table) Load(all Images, kept KeptImages, combinable CombinableImages, level uint16) error {
	unclaimed := make(map[CombinableImage]bool, len(combinable))
	for _, c := range combinable {
		unclaimed[c] = true
	}
	for _, i := range all {
		s := t.sets[i.Vhost]
		matches, reason := t.compile(i.Pattern, level)
		if s == nil || reason != "" {
			return fmt.Errorf("%w: policy '%s' refers to a missing vhost %d or has an invalid pattern",
				store.ErrManifest, i.Name, i.Vhost)
		}
		p := &Policy{set: s, operator: i.Operator, name: i.Name, pattern: i.Pattern, applyTo: i.ApplyTo,
			priority: i.Priority, definition: i.Definition, matches: matches}
		if key := (CombinableImage{Vhost: i.Vhost, Policy: i.Name}); !i.Operator && unclaimed[key] {
			p.combinable = true
			delete(unclaimed, key)
		}
		p.derive(level)
		s.Replace(nil, p)
	}
	if len(unclaimed) > 0 {
		return fmt.Errorf("%w: %d combinable policies do not exist", store.ErrManifest, len(unclaimed))
	}
	for _, k := range kept {
		var p *Policy
		if s := t.sets[k.Vhost]; s != nil {
			p = s.Find(k.Operator, k.Policy)
		}
		if p == nil || !slices.IsSorted(k.Streams) {
			return imagecheck.Missing(fmt.Sprintf("policy '%s' of vhost", k.Policy), k.Vhost, "valid streams in vhost", k.Vhost)
		}
		p.keptStreams = k.Streams
		t.rehash(p)
	}
	return nil
}

// Sort puts the policies into the order in which they are encoded.
func (all Images) Sort() {
	slices.SortFunc(all, func(a, b Image) int {
		return cmp.Or(cmp.Compare(a.Vhost, b.Vhost),
			strings.Compare(fmt.Sprint(a.Operator), fmt.Sprint(b.Operator)), strings.Compare(a.Name, b.Name))
	})
}

// Check validates the policies of a backup.
func (all Images) Check(c *imagecheck.Report) {
	for _, p := range all {
		c.Unique(fmt.Sprintf("policy (operator: %t)", p.Operator), p.Vhost, p.Name)
		c.Require(imagecheck.WellFormed(p.Name, p.Definition) && applyToKinds[p.ApplyTo] != 0, "policy", p.Name, "is invalid")
	}
}

// Check validates the list of a backup. Load refuses names that do not exist.
func (all CombinableImages) Check(c *imagecheck.Report) {
	for _, p := range all {
		c.Unique("combinable policy", p.Vhost, p.Policy)
	}
}

// Check validates the streams of a backup whose highest object number is last.
func (kept KeptImages) Check(c *imagecheck.Report, last uint64) {
	for _, k := range kept {
		c.Require(len(k.Streams) > 0 && slices.Max(k.Streams) <= last, "policy", k.Policy, "has invalid streams")
	}
}

// Renumber adds base to the numbers of vhosts.
func (all Images) Renumber(base uint64) {
	for n := range all {
		all[n].Vhost += base
	}
}

// Renumber adds base to the numbers of vhosts.
func (all CombinableImages) Renumber(base uint64) {
	for n := range all {
		all[n].Vhost += base
	}
}

// Renumber adds base to the numbers of vhosts and streams.
func (kept KeptImages) Renumber(base uint64) {
	for n, k := range kept {
		kept[n].Vhost += base
		for at := range k.Streams {
			k.Streams[at] += base
		}
	}
}
