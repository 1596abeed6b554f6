package fsm

import (
	"fmt"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/keyed"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/rules/removal"
	"github.com/warrenmq/warren/fsm/internal/tables/trash"
)

// RemovalPreview predicts what a change would do to stored messages.
type RemovalPreview struct {
	Messages uint64   // that the change would remove
	Final    uint64   // the part of Messages that would be neither in the trash nor dead-lettered
	Losses   []string // sentences that an operator should confirm first
}

// RemovalAction is a kind of removal that an operator asks for.
type RemovalAction string

// The actions, by their names in the management API.
const (
	PurgeQueues    RemovalAction = "purge"
	DeleteQueues   RemovalAction = "delete_queues"
	DeleteSelected RemovalAction = "delete_messages"
	DeleteDelayed  RemovalAction = "delete_exchanges"
)

// RemovalTarget is a queue or, for DeleteDelayed, an exchange.
type RemovalTarget struct {
	Name  string
	Ready uint64 // how many of a queue's ready messages a purge or a selection removes
}

// plannedRemoval is what a change would remove from one queue or exchange. It is valid without a lock.
type plannedRemoval struct {
	name      string
	fate      removal.Fate // Trashed is subject to the bounds of the trash
	origin    trash.Origin
	sizes     msgstore.Sizes
	memory    uint64 // of the messages in the trash
	estimated bool   // sizes.Count may be inexact

	whenUnused bool // the removal follows only if the queue stays unused
}

var trashIsOff = removal.Final("the trash of the virtual host is off")

// plan starts a removal of messages from q, which the caller then adds.
func (s *state) plan(q *queue, name string, why removal.Reason) plannedRemoval {
	origin, kept := s.trashOrigin(q, why)
	p := plannedRemoval{name: name, origin: origin}
	switch {
	case kept:
		p.fate = removal.Trashed
	case s.trash.Time(q.vhost.number) == 0:
		p.fate = trashIsOff
	case !q.durable && !q.isDelayQueue():
		p.fate = removal.Final("the trash keeps only messages of durable queues")
	case s.featureLevel < feature.FullTrash:
		p.fate = removal.Final(fmt.Sprintf("the trash does not keep such messages at feature level %d", s.featureLevel))
	default:
		p.fate = removal.Final("the trash does not keep such messages")
	}
	return p
}

// add counts up to n live messages of q.
func (p *plannedRemoval) add(q *queue, n uint64) {
	sizes := q.messages.Share(n)
	p.sizes, p.memory = p.sizes.Plus(sizes), p.memory+q.messages.TrashMemory(sizes.Count)
}

// planDying plans the removal of the messages of q that await dead-lettering, as if no queue accepted them.
func (s *state) planDying(q *queue) plannedRemoval {
	p, bytes := s.plan(q, q.name, removal.DeadLetterUnroutable), q.messages.DyingBytes()
	p.sizes = msgstore.Sizes{Count: q.messages.DyingLen(), Bodies: bytes, Stored: bytes}
	return p
}

func (p *plannedRemoval) addAll(queues ...*queue) {
	for _, q := range queues {
		p.add(q, q.messages.Len())
	}
}

// PreviewRemoval predicts an action on queues or exchanges of a vhost. It ignores those that are missing,
// or for which the action is refused. Its Losses name only the messages that cannot be restored. It calls
// bounds without a lock, and only if the result matters.
func (m *Machine) PreviewRemoval(vhostNumber uint64, action RemovalAction, targets []RemovalTarget,
	bounds func() TrashBounds) RemovalPreview {
	var planned []plannedRemoval
	for _, t := range targets {
		planned = append(planned, readVhost(m, vhostNumber, func(v *vhost) []plannedRemoval {
			return stateOf(m).planRemoval(v, action, t)
		})...)
	}
	preview, report := forecast(m, planned, bounds)
	delete(report, removal.Trashed)
	if preview.Losses = report.Sentences("queue"); action == DeleteDelayed {
		preview.Losses = report.Sentences("exchange")
	}
	return preview
}

func (s *state) planRemoval(v *vhost, action RemovalAction, t RemovalTarget) []plannedRemoval {
	var p plannedRemoval
	switch q := v.queues[t.Name]; {
	case action == DeleteDelayed:
		if q = v.delayQueues[v.exchanges[t.Name]]; q != nil {
			p = s.plan(q, t.Name, removal.ExchangeDeleted)
			p.addAll(q)
		}
	case q == nil:
	case action == DeleteQueues:
		p = s.plan(q, q.name, removal.Deleted)
		p.addAll(append(q.hiddenQueues(), q)...)
		return []plannedRemoval{p, s.planDying(q)}
	case q.stream != nil:
	case action == PurgeQueues:
		p = s.plan(q, q.name, removal.Purged)
		p.add(q, t.Ready)
		p.addAll(q.scheduled.all()...)
	case action == DeleteSelected:
		p = s.plan(q, q.name, removal.Selected)
		p.add(q, t.Ready)
	}
	return []plannedRemoval{p}
}

// forecast applies the bounds of the trash to the removals, and sums them up. It leaves Losses empty.
func forecast(m *Machine, planned []plannedRemoval, bounds func() TrashBounds) (preview RemovalPreview, report removal.Report) {
	m.mu.RLock()
	f := stateOf(m).trash.Forecast(m.root == nil)
	m.mu.RUnlock()
	entries := map[int]uint64{} // by the index in planned
	for i, p := range planned {
		if m.root == nil {
			p.memory += p.sizes.Stored
		}
		if p.fate == removal.Trashed && p.sizes.Count > 0 {
			entries[i] = f.Add(p.origin, p.sizes, p.memory)
		}
	}
	var kept map[uint64]bool
	if len(entries) > 0 {
		b := bounds()
		kept = f.Kept(m.FeatureLevel(), b.Stored, b.Memory, b.EntryMemory)
	}
	report = removal.Report{}
	for i, p := range planned {
		if p.sizes.Count == 0 {
			continue
		}
		if p.fate == removal.Trashed && !kept[entries[i]] {
			p.fate = removal.Final("the trash would exceed its limits")
		}
		preview.Messages += p.sizes.Count
		if p.fate.IsFinal() {
			preview.Final += p.sizes.Count
		}
		if p.whenUnused {
			p.fate = p.fate.AfterExpiry()
		}
		report.Add(p.fate, p.name, p.sizes.Count, p.estimated)
	}
	return preview, report
}

// PreviewVhostDeletion predicts a DeleteVhost. It has no Losses if the vhost is protected, or has
// neither queues nor messages.
func (m *Machine) PreviewVhostDeletion(number uint64) RemovalPreview {
	totals := m.VhostTotals(number)
	return readVhost(m, number, func(v *vhost) RemovalPreview {
		var dying, trashed uint64
		for _, q := range stateOf(m).dying {
			if q.vhost == v {
				dying += q.messages.DyingLen()
			}
		}
		for _, e := range stateOf(m).trash.Entries() {
			if e.Vhost == number {
				trashed += e.Sizes.Count
			}
		}
		n := totals.Messages + totals.Delayed + dying + trashed + stateOf(m).retained.Usage(number)[keyed.Count]
		if v.settings.Protected || n == 0 && totals.Queues == 0 {
			return RemovalPreview{}
		}
		loss := removal.VhostSentence(uint64(totals.Queues), n, trashed)
		return RemovalPreview{Messages: n, Final: n, Losses: []string{loss}}
	})
}
