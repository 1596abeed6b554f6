package simulation

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/history"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/fsm"
)

// commandEntry is the type of the log entries that the state machine applies.
const commandEntry = 0

// restoreStep is the Reason of the step that restores a message.
const restoreStep = "from the trash"

// finalReasons are the removals that a client or an operator asks for, and that the trash does not undo.
// While the trash is on, it must take the messages that leave for any other reason.
var finalReasons = []string{"rejected", "expired", "maxlen", "duplicate", "erased", "replaced", "cancelled"}

// firstTrashReasons are all that the trash takes below fsm.LevelFullTrash.
var firstTrashReasons = []string{"purged", "deleted", "auto_deleted", "delivery_limit"}

// mustBeTrashed reports whether a trash that is on takes the messages that leave for a reason.
func mustBeTrashed(reason string, level uint16) bool {
	if level < fsm.LevelFullTrash {
		return slices.Contains(firstTrashReasons, reason)
	}
	return !slices.Contains(finalReasons, reason)
}

// tally counts copies by message, or by what has happened to them.
type tally map[string]int

func discardTally(counts []fsm.DiscardCount) tally {
	t := tally{}
	for _, c := range counts {
		t[c.Reason] = int(c.Messages)
	}
	return t
}

// addGrowth adds the difference between two tallies.
func (t tally) addGrowth(before, after tally) tally {
	for reason, n := range after {
		if n != before[reason] {
			t[reason] += n - before[reason]
		}
	}
	return t
}

func (t tally) total() (sum int) {
	for _, n := range t {
		sum += n
	}
	return sum
}

// ledger checks rule 37 for accountedVhost. It replays the committed log, because a node's counts restart
// with its state, and compares the copies that are stored before and after each entry. It knows no rule
// that removes a message. The machine's steps tell it which entry has a publish or an acknowledgement,
// and the clients' receipts must agree with them.
type ledger struct {
	machine  *fsm.Machine
	receipts *receipts
	covered  tally

	vhost     uint64
	published tally             // the number of copies, by message
	forwarded tally             // the shovel's copies that it has not acknowledged at its source yet, by message
	steps     []fsm.MessageStep // of the current entry

	// These describe the state before the current entry.
	held      holdings
	byQueue   map[uint64]tally // discards
	ofCluster tally            // discards
	deletions tally            // from the trash
	claimed   int              // copies that no length limit counts, because they are reserved for delivery
	level     uint16
	trashOn   bool
}

// checkLedger returns what the ledger has covered, and its first violation.
func checkLedger(log []cluster.LogEntry, got *receipts, samples map[uint64][]sample) (tally, error) {
	l := &ledger{machine: fsm.New(fsm.Options{}), receipts: got, covered: tally{}, published: tally{}, forwarded: tally{}}
	for _, e := range log {
		if e.Type != commandEntry {
			continue
		}
		if err := l.apply(e, samples[e.Index]); err != nil {
			return l.covered, fmt.Errorf("log entry %d: %w; its steps:%s", e.Index, err, describeSteps(l.steps))
		}
	}
	for _, message := range slices.Sorted(maps.Keys(got.confirmed)) {
		if copies := got.confirmed[message]; copies != l.published[message] {
			return l.covered, fmt.Errorf("%d copies of %s were confirmed, but the log has %d", copies, message, l.published[message])
		}
		l.covered["confirmed"] += got.confirmed[message]
	}
	return l.covered, nil
}

func (l *ledger) apply(e cluster.LogEntry, samples []sample) error {
	m := l.machine
	l.steps = l.steps[:0]
	m.SetWatch(&fsm.Watch{Term: e.Term, Vhosts: map[uint64][]string{l.vhost: nil}, Report: l.record})
	l.claimed, l.level = l.countClaimed(), m.FeatureLevel()
	if _, err := m.Apply(e.Index, e.Term, e.Data); err != nil {
		return err
	}
	v, _ := m.Vhost(accountedVhost)
	l.vhost = v.Number
	trashWasOn := l.trashOn
	l.trashOn = m.FeatureLevel() >= fsm.LevelTrash && m.TrashTime(l.vhost) > 0
	ofCluster, deletions := discardTally(m.Discards()), tally{}
	for cause, d := range m.TrashTotals().Deleted {
		deletions["trash "+fsm.TrashCause(cause).String()] = int(d.Messages)
	}
	discarded, deleted := tally{}.addGrowth(l.ofCluster, ofCluster), tally{}.addGrowth(l.deletions, deletions)
	l.ofCluster, l.deletions = ofCluster, deletions
	if len(l.steps)+len(discarded)+len(deleted)+len(samples) == 0 {
		return nil // the next comparison finds what such an entry has removed
	}
	held, err := readHoldings(m)
	if err != nil {
		return err
	}
	if err := l.balance(held, discarded, deleted, trashWasOn && l.trashOn); err != nil {
		return err
	}
	l.held = held
	for _, s := range samples {
		l.covered["samples"]++
		if !maps.Equal(s.held, held) {
			return fmt.Errorf("node %s stored %v instead of %v", s.node, s.held, held)
		}
	}
	return nil
}

func (l *ledger) countClaimed() (n int) {
	for _, queue := range accountedQueues {
		q, _ := l.machine.Queue(l.vhost, queue)
		for _, r := range l.machine.ClaimedRuns(q.Number) {
			n += int(r.To - r.From + 1)
		}
	}
	return n
}

// record keeps the steps, of whose messages only the exchanges and the bodies stay valid.
func (l *ledger) record(_ uint64, steps []fsm.MessageStep) {
	for _, s := range steps {
		if s.Message != nil {
			s.Message = &fsm.Message{Exchange: strings.Clone(s.Message.Exchange), Body: slices.Clone(s.Message.Body)}
		}
		l.steps = append(l.steps, s)
	}
}

func describeSteps(steps []fsm.MessageStep) (text string) {
	for _, s := range steps {
		text += fmt.Sprintf("\n\t%s %q, queue %q %v", s.Event, s.Reason, s.Place.Name, s.Runs)
		for _, o := range s.Outcomes {
			text += fmt.Sprintf("; %s %s %q, queue %q [%d]", history.Read(s.Message.Body), o.Event, o.Reason, o.Place.Name, o.Sequence)
		}
	}
	return text
}

// balance checks the change from l.held to held. discarded and deleted are the growth of the cluster's
// counts.
func (l *ledger) balance(held holdings, discarded, deleted tally, trashOn bool) error {
	gone, entered := l.arrivals() // gone becomes the copies that are neither queued nor trashed any more
	for at, c := range l.held {
		if held[at] != c {
			gone[c.message]++
		}
	}
	for at, c := range held {
		if l.held[at] != c {
			gone[c.message]--
		}
	}
	maps.DeleteFunc(gone, func(_ string, n int) bool { return n == 0 })
	if err := checkCopies(held, gone); err != nil {
		return err
	}
	acknowledged, err := l.deductAcks(gone)
	if err != nil {
		return err
	}
	removed := l.held.queued() + entered - held.queued() - acknowledged
	least, most := l.counted(discarded)
	if removed > most.total() {
		return fmt.Errorf("silent removal: %d copies left their queues unacknowledged, but the counts grew by %v; gone: %v", removed, most, gone)
	}
	if removed < least.total() {
		return fmt.Errorf("%d copies left their queues unacknowledged, but the queues counted %v; gone: %v", removed, least, gone)
	}
	if removed == most.total() {
		l.covered.addGrowth(nil, most)
	} else {
		l.covered["shared entries"]++
	}
	if ready := l.becameReady(); least["maxlen"] > ready && l.level >= fsm.LevelFullTrash {
		return fmt.Errorf("unrequested removal: length limits dropped %d copies for good, but only %d became ready", least["maxlen"], ready)
	}
	final := maps.Clone(most)
	maps.DeleteFunc(final, func(reason string, _ int) bool { return trashOn && mustBeTrashed(reason, l.level) })
	final.addGrowth(nil, deleted)
	if gone.total() > final.total() {
		return fmt.Errorf("silent removal: %v are neither queued nor trashed, but only %v are final, of %v", gone, final, most)
	}
	if len(gone) > 0 {
		l.covered.addGrowth(nil, deleted)
	}
	return nil
}

// becameReady returns the most copies that the entry can have made ready. A client has asked a length limit
// to drop one copy for each of them, but not the backlog from before the limit.
func (l *ledger) becameReady() int {
	n := l.claimed
	for _, s := range l.steps {
		n += len(s.Outcomes)
		if s.Event == fsm.MessageRequeued {
			n += int(s.Count)
		}
	}
	return n
}

// checkCopies returns an error if a message has gained a copy that was not published.
func checkCopies(held holdings, gone tally) error {
	for message, n := range gone {
		if n >= 0 {
			continue
		}
		places := map[bool][]string{}
		for _, c := range held {
			if c.message == message {
				places[c.trashed] = append(places[c.trashed], c.queue)
			}
		}
		what := "duplicated"
		if len(places) == 2 {
			what = "both queued and trashed"
		}
		return fmt.Errorf("a copy of %s is %s: it is in %q, and in the trash of %q", message, what, places[false], places[true])
	}
	return nil
}

// arrivals returns the copies that the entry has published. entered also counts the restored ones.
func (l *ledger) arrivals() (published tally, entered int) {
	published, forwarded := tally{}, tally{}
	for _, s := range l.steps {
		switch {
		case s.Event != fsm.MessagePublished:
		case s.Reason == restoreStep:
			entered++
			l.covered["restored"]++
			if s.Outcomes[0].Event == fsm.MessageDelayed {
				l.covered["restored as scheduled"]++
			}
		case s.Reason == "":
			copies := published
			if s.Message.Exchange == forwardExchange {
				copies = forwarded
			}
			for _, o := range s.Outcomes { // a duplicate without a place is a publish that was sent again
				if o.Sequence != 0 || o.Event == fsm.MessageDuplicate && o.Place.Queue != 0 {
					copies[history.Read(s.Message.Body)]++
				}
			}
		}
	}
	l.published.addGrowth(nil, published)
	l.forwarded.addGrowth(nil, forwarded)
	l.covered["forwarded"] += forwarded.total()
	published.addGrowth(nil, forwarded)
	return published, entered + published.total()
}

// deductAcks takes the copies that the entry has acknowledged out of gone, and returns their number.
// Each uses up an acknowledgement that a client has sent, or a copy that the shovel has stored.
func (l *ledger) deductAcks(gone tally) (n int, err error) {
	for _, s := range l.steps {
		if s.Event != fsm.MessageAcknowledged {
			continue
		}
		left := s.Count
		for at, c := range l.held {
			named := at.number == s.Place.Queue &&
				slices.ContainsFunc(s.Runs, func(r fsm.Run) bool { return r.From <= at.sequence && at.sequence <= r.To })
			switch {
			case !named || left == 0 || gone[c.message] <= 0:
				continue
			case l.receipts.acks[c.queuedCopy] > 0:
				l.receipts.acks[c.queuedCopy]--
			case l.forwarded[c.message] > 0:
				l.forwarded[c.message]--
			default:
				continue
			}
			gone[c.message]--
			left--
		}
		if left > 0 {
			return 0, fmt.Errorf("silent removal: no client acknowledged %d copies that left queue %s; gone: %v", left, s.Place.Name, gone)
		}
		n += int(s.Count)
	}
	l.covered["acknowledged"] += n
	return n, nil
}

// counted returns bounds for the vhost's part of what the cluster has discarded in the entry. They
// differ only if it concerns a deleted or an internal queue, for which the cluster alone may count.
func (l *ledger) counted(discarded tally) (least, most tally) {
	least, before := tally{}, l.byQueue
	l.byQueue = map[uint64]tally{}
	for _, q := range l.machine.Queues(l.vhost) {
		l.byQueue[q.Number] = discardTally(l.machine.DiscardsOf(q.Number))
		least.addGrowth(before[q.Number], l.byQueue[q.Number])
	}
	if slices.ContainsFunc(l.steps, func(s fsm.MessageStep) bool { return s.Place.Queue != 0 && l.byQueue[s.Place.Queue] == nil }) {
		return least, discarded
	}
	return least, least
}
