package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/warrenmq/warren/cmd/internal/remote/objstore"
)

// ErrEmpty means that a store holds no archive.
var ErrEmpty = errors.New("there is no archive")

// Chain describes a chain by the names of its objects.
type Chain struct {
	Cluster string  `json:"cluster"`
	ID      string  `json:"chain"`
	Ranges  []Range `json:"ranges"`
	// Problems describes the objects that are missing or repeated.
	Problems []string `json:"problems"`
	// Cold describes the objects in cold storage, if there are any.
	Cold string `json:"cold,omitempty"`

	bases, logs []object // in order
	span                 // of all objects
}

// Range is a period in which every point can be restored, if its objects are intact.
type Range struct {
	From  Point `json:"from"`
	To    Point `json:"to"`
	Bases int   `json:"bases"`
	Bytes int64 `json:"bytes"`

	bases    []object
	logs     []object // consecutive from the first base's sequence; empty if the range is one base
	baseOnly bool     // the chain has no log
}

// logsFrom returns the log objects from a sequence on.
func (r *Range) logsFrom(sequence uint64) []object { return r.logs[findSequence(r.logs, sequence):] }

func findSequence(objects []object, sequence uint64) int {
	at, _ := slices.BinarySearchFunc(objects, sequence, func(o object, n uint64) int { return cmp.Compare(o.sequence, n) })
	return at
}

// Catalog lists chains, oldest first.
type Catalog []*Chain

// List returns the chains in a store. selected is empty, or the ID of a chain or a cluster. A
// cluster includes those that were recovered from it.
func List(ctx context.Context, store objstore.Store, selected string) (Catalog, error) {
	chains := map[chainID]*Chain{}
	err := visitObjects(ctx, store, "", "", func(o object) {
		if chains[o.chain] == nil {
			chains[o.chain] = new(Chain)
		}
		chains[o.chain].add(o)
	})
	if err != nil {
		return nil, err
	} else if len(chains) == 0 {
		return nil, ErrEmpty
	}
	all := Catalog(slices.SortedFunc(maps.Values(chains), func(a, b *Chain) int {
		return cmp.Or(a.first.Time.Compare(b.first.Time), a.first.compare(b.first), cmp.Compare(a.ID, b.ID))
	}))
	for _, c := range all {
		c.findRanges()
	}
	return all.only(selection(selected))
}

func visitObjects(ctx context.Context, store objstore.Store, prefix, after string, visit func(object)) error {
	return store.List(ctx, prefix, after, func(e objstore.Entry) {
		if o, ok := parseName(e.Name, e.Size); ok {
			o.coldClass = e.ColdClass
			visit(o)
		}
	})
}

func (c *Chain) id() chainID { return chainID(c.Cluster + "/" + c.ID) }

func (c *Chain) add(o object) {
	if c.ID == "" {
		c.Cluster, c.ID = o.chain.split()
		c.span = span{o.Point, o.Point}
	}
	c.include(o.Point)
	if o.kind == baseKind {
		c.bases = append(c.bases, o)
	} else {
		c.logs = append(c.logs, o)
	}
}

// findRanges must follow the last add.
func (c *Chain) findRanges() {
	slices.SortFunc(c.bases, compareObjects)
	slices.SortFunc(c.logs, compareObjects)
	same := func(a, b object) bool { return compareObjects(a, b) == 0 && a.digest == b.digest && a.size == b.size }
	c.bases, c.logs = slices.CompactFunc(c.bases, same), slices.CompactFunc(c.logs, same)
	if err := checkCold(c.bases, c.logs); err != nil {
		c.Cold = err.Error()
	}
	c.Ranges, c.Problems = []Range{}, c.findProblems()
	for _, base := range c.bases {
		if n := len(c.Ranges); n == 0 || !reaches(c.Ranges[n-1].logsFrom(base.sequence), base) {
			r := Range{From: base.Point, To: base.Point, baseOnly: len(c.logs) == 0}
			if logs := c.consecutiveLogs(base.sequence); reaches(logs, base) {
				r.logs, r.To = logs, logs[len(logs)-1].Point
			}
			for _, o := range r.logs {
				r.Bytes += o.size
			}
			c.Ranges = append(c.Ranges, r)
		}
		r := &c.Ranges[len(c.Ranges)-1]
		r.bases, r.Bases, r.Bytes = append(r.bases, base), r.Bases+1, r.Bytes+base.size
	}
}

// checkCold returns an error if any of some objects is in cold storage.
func checkCold(lists ...[]object) error {
	var first object
	count := 0
	for _, list := range lists {
		for _, o := range list {
			if o.coldClass != "" {
				first, count = cmp.Or(first, o), count+1
			}
		}
	}
	if count == 0 {
		return nil
	}
	return fmt.Errorf("objects in the storage class %s: %d, beginning with %s; %w",
		first.coldClass, count, first.name(), objstore.ErrCold)
}

func reaches(logs []object, base object) bool {
	return len(logs) > 0 && logs[len(logs)-1].Index >= base.Index
}

// consecutiveLogs returns the log objects from a sequence up to the first that is missing or repeated.
func (c *Chain) consecutiveLogs(sequence uint64) []object {
	logs := c.logs[findSequence(c.logs, sequence):]
	for i, o := range logs {
		if o.sequence != sequence+uint64(i) || i+1 < len(logs) && logs[i+1].sequence == o.sequence {
			return logs[:i]
		}
	}
	return logs
}

func (c *Chain) findProblems() []string {
	problems := []string{}
	report := func(format string, n uint64) { problems = append(problems, "chain "+c.ID+": "+fmt.Sprintf(format, n)) }
	var next uint64
	if len(c.bases) > 0 {
		next = c.bases[0].sequence
	}
	if len(c.logs) > 0 && (next == 0 || c.logs[0].sequence < next) {
		next = c.logs[0].sequence
		report("the base for log object %d is missing, or has not been uploaded yet", next)
	}
	for _, o := range c.logs {
		switch {
		case o.sequence < next:
			report("log object %d is repeated", o.sequence)
		case o.sequence == next+1:
			report("log object %d is missing", next)
		case o.sequence > next:
			report(fmt.Sprintf("log objects %d to %%d are missing", next), o.sequence-1)
		}
		next = o.sequence + 1
	}
	if n := len(c.bases); n > 0 && c.bases[n-1].sequence > next {
		report("log object %d is missing, or has not been uploaded yet", next)
	}
	return slices.Compact(problems)
}

func (list Catalog) String() string {
	var texts []string
	for _, c := range list {
		texts = append(texts, fmt.Sprintf("chain %s of cluster %s from %s to %s", c.ID, c.Cluster, c.first, c.last))
	}
	return strings.Join(texts, "; ")
}
