package removal

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// maxNamed is how many queues or exchanges a sentence names.
const maxNamed = 3

// Fate is what a change would do to messages. It is a format for their count and their origins.
type Fate string

// The fates that lose nothing.
const (
	Trashed      Fate = "moves %s from %s to the trash"
	DeadLettered Fate = "dead-letters %s from %s"
)

// Final returns the fate of messages that cannot be restored. cause must not contain a percent sign.
func Final(cause string) Fate { return Fate("deletes %s from %s for good, because " + cause) }

// IsFinal reports whether the messages cannot be restored.
func (f Fate) IsFinal() bool { return f != Trashed && f != DeadLettered }

// AfterExpiry returns f for the messages of a queue that a new period of expiry would delete.
func (f Fate) AfterExpiry() Fate { return "expires unused queues, and then " + f }

// Names describes a set of queues, or of exchanges, by its first few names. Its zero value is empty.
type Names struct {
	first []string // in alphabetical order
	last  string
	Count int
}

// Add adds a name, unless it is the one that was added last.
func (n *Names) Add(name string) {
	if n.Count > 0 && name == n.last {
		return
	}
	n.Count, n.last = n.Count+1, name
	at, _ := slices.BinarySearch(n.first, name)
	n.first = slices.Insert(n.first, at, name)[:min(n.Count, maxNamed)]
}

// describe returns a text such as `queues "a", "b", "c" and 2 more`.
func (n *Names) describe(noun string) string {
	var quoted []string
	for _, name := range n.first {
		quoted = append(quoted, strconv.Quote(name))
	}
	if n.Count > 1 {
		noun += "s"
	}
	text := noun + " " + strings.Join(quoted, ", ")
	if n.Count > len(quoted) {
		text += fmt.Sprintf(" and %d more", n.Count-len(quoted))
	}
	return text
}

// Report sums up the messages that a change would remove, by their fate.
type Report map[Fate]*total

type total struct {
	origins   Names
	messages  uint64
	estimated bool
}

// Add counts messages of the named queue or exchange.
func (r Report) Add(f Fate, name string, messages uint64, estimated bool) {
	t := cmp.Or(r[f], new(total))
	t.origins.Add(name)
	t.messages, t.estimated = t.messages+messages, t.estimated || estimated
	r[f] = t
}

// Sentences returns one sentence for each fate. noun is the kind of the origins.
func (r Report) Sentences(noun string) (list []string) {
	for _, f := range slices.Sorted(maps.Keys(r)) {
		count := plural(r[f].messages, "message")
		if r[f].estimated {
			count = "about " + count
		}
		list = append(list, "this "+fmt.Sprintf(string(f), count, r[f].origins.describe(noun)))
	}
	return list
}

// PolicySentences is Sentences for a change of policies. ending names the queues that would stop
// dead-lettering, and unexamined counts the queues and exchanges that r omits.
func (r Report) PolicySentences(ending Names, unexamined int) []string {
	list := r.Sentences("queue")
	if ending.Count > 0 {
		list = append(list, "this ends dead-lettering for "+ending.describe("queue"))
	}
	if unexamined > 0 {
		list = append(list, fmt.Sprintf("this may evict messages or end dead-lettering for %d "+
			"queues and exchanges that were not checked", unexamined))
	}
	return list
}

// InterimSentence names the queues that would lose messages between two policies below a feature level. It
// returns "" if there are none.
func InterimSentence(queues Names, level uint16) string {
	if queues.Count == 0 {
		return ""
	}
	return fmt.Sprintf("below feature level %d, policies are set one at a time, and a lower limit would remove messages "+
		"from %s in between; finish the upgrade, or first set the policy that takes over", level, queues.describe("queue"))
}

// TrashSentences describes the messages, if any, that a shorter time deletes from the trash of vhosts.
func TrashSentences(vhosts Names, messages uint64) []string {
	if messages == 0 {
		return nil
	}
	return []string{fmt.Sprintf("this deletes %s from the trash of %s for good", plural(messages, "message"),
		vhosts.describe("virtual host"))}
}

// VhostSentence describes the deletion of a vhost. messages includes the trashed ones.
func VhostSentence(queues, messages, trashed uint64) string {
	text := fmt.Sprintf("this deletes %s and %s for good", plural(queues, "queue"), plural(messages, "message"))
	if trashed > 0 {
		text += fmt.Sprintf(", including %d in the trash", trashed)
	}
	return text
}

func plural(n uint64, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprint(n, " ", noun)
}
