package fsm

import (
	"fmt"
	"maps"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/scale"
	"github.com/warrenmq/warren/fsm/internal/command"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/rules/removal"
	"github.com/warrenmq/warren/fsm/internal/tables/parameters"
)

// applyContext holds what is valid only while one log entry is applied. It is reset at the start of
// each entry and is neither hashed nor stored in snapshots.
type applyContext struct {
	decoder command.Decoder // the unread part of the entry; a local variable would be allocated
	bodies  *msgstore.Entries
	clock   int64 // Header.Clock

	command         int    // index of the current command
	part            int    // index of the current operation or moved message in that command
	position        uint64 // messages published so far in this entry; the second half of a Message.ID
	dropped         int    // messages dropped by length limits so far; see maxDropped
	capacityChecked bool   // the current command already checked that its messages fit the limits
	deferring       bool   // the current command is a PublishOrDefer
	unprompted      bool   // no client has sent the messages of the current command; see isUnprompted
	refusedBy       *queue // the oldest full queue that has refused the current publish

	rulesChanged func(*queue) // only a Draft sets it

	// The entry's effects, which are passed to the Observer. See Applied.
	grown            []uint64
	deleted          []uint64
	died             []uint64
	deadly           []Deadly
	limited          []uint64
	overfull         bool
	resourcesChanged bool
	accessChanged    bool
	users            []string
	suspect          *Audit

	parametersChanged bool
	restored          bool
	deadlines         []Deadlines
	deaths            Deaths
	steps             []Step
	displaced         []Displaced
}

// apply applies one log entry and returns a result for each command, reusing buf if it is large
// enough. The entry's other effects are left in s.entry. After an error the state is unusable.
func (s *state) apply(index, term uint64, entry []byte, bodies *msgstore.Entries, ring *hashRing, buf []Result) (Header, []Result, error) {
	start := command.NewDecoder(entry)
	h := start.Header()
	if h.Version != command.EntryVersion && len(entry) > 0 {
		return h, nil, fmt.Errorf("%w: entry %d has format version %d, but this release supports version %d: upgrade this node", ErrEntry, index, entry[0], command.EntryVersion)
	}
	if start.Failed() {
		return h, nil, fmt.Errorf("%w: entry %d has an invalid header", ErrEntry, index)
	}
	s.index, s.term, s.entry = index, term, applyContext{bodies: bodies, clock: h.Clock}
	s.events.entry, s.steps.batch = Events{}, h.Number
	results := slices.Grow(buf[:0], int(h.Count))[:h.Count]
	if h.Term != term { // the batch was built in a different term than it was logged in (rule 1)
		for i := range results {
			results[i] = Result{Code: StaleTerm, Message: "STALE_TERM - the leader changed before the command was committed"}
		}
		ring.put(index, s.hash())
		return h, results, nil
	}
	s.advanceClock(h.Clock)
	s.producers.DropIdle(s.clock)
	s.dedup.Expire(s.clock)
	d := &s.entry.decoder
	*d = start
	for i := range results {
		var err error
		s.entry.command, s.entry.part, s.events.command = i, 0, i
		s.steps.command, s.steps.begun = i, false
		if results[i], err = s.applyNext(d, ring); err != nil {
			return h, nil, fmt.Errorf("entry %d, command %d: %w", index, i, err)
		}
		if s.trash.IsOpen() {
			s.closeTrash()
		}
	}
	if d.Len() > 0 {
		return h, nil, fmt.Errorf("%w: entry %d has %d bytes after its last command", ErrEntry, index, d.Len())
	}
	*d = command.Decoder{} // releases the entry
	for _, number := range s.entry.grown {
		if q := s.queues[number]; q != nil {
			q.grown = false
		}
	}
	for _, number := range s.entry.died {
		if q := s.queues[number]; q != nil {
			q.died = false
		}
	}
	s.flushDirty()
	ring.put(index, s.hash())
	return h, results, nil
}

// applyNext decodes and applies one command. Publish and Settle are decoded into reused structs to
// avoid allocations.
func (s *state) applyNext(d *command.Decoder, ring *hashRing) (Result, error) {
	switch op := Opcode(d.Byte()); {
	case op == OpPublish && s.pending == nil:
		d.Publish(&s.publish)
		if d.Failed() {
			return Result{}, fmt.Errorf("%w: cannot decode publish command", ErrEntry)
		}
		return s.applyPublish(&s.publish), nil
	case op == OpSettle && s.pending == nil:
		d.Settle(&s.settle)
		if d.Failed() {
			return Result{}, fmt.Errorf("%w: cannot decode settle command", ErrEntry)
		}
		return s.applySettle(&s.settle), nil
	default:
		// These consist of numbers, or pass what they store through Entries.Complete.
		if op != OpSteps && op != OpMark && op != OpMarkRuns && op != OpClaim && op != OpAppendToStream {
			s.entry.bodies.Retain()
		}
		c, err := d.Command(op)
		if err != nil {
			return Result{}, err
		}
		if r := checkLevel(c, s.featureLevel); r.Code != OK {
			return r, nil
		}
		switch c := c.(type) {
		case *Audit:
			s.audit(c, ring)
			return Result{}, nil
		case *Steps:
			s.applySteps(c.List)
			return Result{}, nil
		case *RaiseFeatureLevel:
			return Result{}, s.applyRaiseFeatureLevel(c)
		}
		if s.pending != nil {
			return s.dispatchRestoring(c), nil
		}
		s.entry.unprompted = isUnprompted(op)
		r := s.dispatch(c)
		s.entry.unprompted = false
		if s.steps.watch != nil && !s.steps.begun && (r.Code != OK || r.Duplicate) {
			s.steps.unattempted(c, r, s.vhosts, &s.uploads)
		}
		s.steps.refused, s.steps.full = nil, nil
		return r, nil
	}
}

// audit compares the leader's hash with this node's hash at the same index. An unknown index or
// hash version is not treated as a mismatch (rule 15).
func (s *state) audit(a *Audit, ring *hashRing) {
	if own, ok := ring.audit(a.Index); ok && a.Version == hashVersion(s.featureLevel) && own != a.Hash {
		s.entry.suspect = a
	}
}

func (s *state) dispatch(c Command) Result {
	switch c := c.(type) {
	case *PutVhost:
		return s.applyPutVhost(c)
	case *CreateVhost:
		return s.applyCreateVhost(c)
	case *DeleteVhost:
		return s.applyDeleteVhost(c)
	case *PutExchange:
		return s.applyPutExchange(c)
	case *DeleteExchange:
		return s.applyDeleteExchange(c)
	case *PutQueue:
		return s.applyPutQueue(c)
	case *DeleteQueue:
		return s.applyDeleteQueue(c)
	case *PutBinding:
		return s.applyPutBinding(c)
	case *DeleteBinding:
		return s.applyDeleteBinding(c)
	case *Purge:
		return s.applyPurge(c)
	case *Previewed:
		return s.applyPreviewed(c)
	case *Publish:
		return s.applyPublish(c)
	case *Settle:
		return s.applySettle(c)
	case *Annotate:
		return s.applyAnnotate(c)
	case *Expire:
		return s.applyExpire(c)
	case *DeadLetter:
		return s.applyDeadLetter(c)
	case *Claim:
		return s.applyClaim(c)
	case *Trim:
		return s.applyTrim(c)
	case *Move:
		return s.applyMove(c)
	case *DeleteCorrupt:
		return s.applyDeleteCorrupt(c)
	case *DeleteMessages:
		return s.applyDeleteMessages(c, removal.Erased)
	case *TrashMessages:
		return s.applyDeleteMessages((*DeleteMessages)(c), removal.Selected)
	case *DeleteTrash:
		return s.applyDeleteTrash(c)
	case *PutTrashTime:
		return s.applyPutTrashTime(c)
	case *Release:
		return s.applyRelease(c)
	case *Schedule:
		return s.applySchedule(c)
	case *EnqueueScheduled:
		return s.enqueueAll(&c.Enqueue, nil, c.Due, Result{})
	case *LimitDelayIDs:
		s.delayIDs.Limit = c.Max
	case *Transaction:
		return s.applyTransaction(c)
	case *ClientGone:
		return s.applyClientGone(c)
	case *LeaderStarted:
		return s.applyLeaderStarted(c)
	case *LeaderResumed:
		s.applyLeaderResumed(c)
	case *OpenSession:
		s.applyOpenSession(c)
	case *RecordClient:
		s.recordClient(c)
	case *MarkLate:
		s.records.markLate(c)
	case *MemberBoots:
		s.recordBoots(c.Boots)
	case *DropExclusive:
		return s.applyDropExclusive(c, s.term)
	case *DropTransient:
		return s.applyDropTransient(c)
	case *ConsumerPresence:
		return s.applyConsumerPresence(c)
	case *DeleteUnused:
		return s.applyDeleteUnused(c)
	case *PauseQueue:
		return s.applyPauseQueue(c)
	case *UseQueue:
		s.applyUseQueue(c)
	case *BodyPart:
		return s.uploads.AddPart(c)
	case *DropUpload:
		s.uploads.Drop(c.Session, c.Upload)
	case *Mark:
		return s.applyMark(c)
	case *MarkRuns:
		s.applyMarkRuns(c)
	case *ClockOffset:
		if s.entry.clock == s.clock { // otherwise it describes the clock from before a restore
			s.realTime.Set(s.clock, c.Offset, c.Min, c.Max, c.First)
		}
	case *ScaleLimits:
		s.scale = scale.Of(uint64(c.Percent))
	case *PutConsoleKey:
		if s.consoleKey == "" {
			s.consoleKey = string([]byte(c.Key))
		}
	case *LogOut:
		return s.applyLogOut(c)
	case *PutLimit:
		return s.applyPutLimit(c)
	case *PutPolicy:
		return s.applyPutPolicy(c)
	case *PutPolicies:
		return s.applyPutPolicies(c)
	case *DeletePolicy:
		return s.applyDeletePolicy(c)
	case *PutUser:
		return s.applyPutUser(c)
	case *DeleteUser:
		return s.applyDeleteUser(c)
	case *PutPermission:
		return s.access.PutPermission(c, s.featureLevel)
	case *DeletePermission:
		return s.access.DeletePermission(c)
	case *PutTopicPermission:
		return s.access.PutTopicPermission(c, s.featureLevel)
	case *DeleteTopicPermission:
		return s.access.DeleteTopicPermission(c)
	case *AdoptDefaultUser:
		return s.access.AdoptDefaultUser(c, maps.Keys(s.vhosts))
	case *SetDefaultLogin:
		return s.applySetDefaultLogin(c)
	case *MarkNewCluster:
		s.entry.accessChanged = s.access.MarkNewCluster() || s.entry.accessChanged
	case *PutVhostSettings:
		return s.applyPutVhostSettings(c)
	case *PutParameter:
		return s.parameters.Put(c)
	case *PutShovel:
		return s.parameters.PutShovel(c, parameters.Shovel)
	case *PutUpstream:
		return s.parameters.PutShovel((*PutShovel)(c), parameters.Upstream)
	case *DeleteParameter:
		return s.parameters.Delete(c)
	case *ReleaseLinks:
		return s.parameters.ReleaseLinks()
	case *PublishOrDefer:
		return s.applyPublishOrDefer(c)
	case *Forward:
		return s.applyForward(c)
	case *Enqueue:
		return s.applyEnqueue(c)
	case *PublishEvent:
		return s.applyPublishEvent(c)
	case *PutCursor:
		return s.applyPutCursor(c)
	case *AdvanceCursor:
		s.applyAdvanceCursor(c)
	case *DeleteCursor:
		return s.applyDeleteCursor(c)
	case *CopyToStream:
		return s.applyCopyToStream(c)
	case *AppendToStream:
		return s.applyAppendToStream(c)
	case *StoreOffset:
		return s.applyStoreOffset(c)
	case *CountSubscription:
		s.applyCountSubscription(c)
	case *DeleteStreamName:
		return s.applyDeleteStreamName(c)
	case *PutShovelPosition:
		return s.parameters.PutPosition(c)
	case *ConnectMQTT:
		return s.applyConnectMQTT(c)
	case *DisconnectMQTT:
		return s.applyDisconnectMQTT(c)
	case *SubscribeMQTT:
		return s.applyOneChange(changeOf(*c))
	case *UnsubscribeMQTT:
		return s.applyOneChange(changeOf(*c))
	case *ChangeSubscriptions:
		return s.applyChangeSubscriptions(c)
	case *PublishMQTT:
		return s.applyPublishMQTT(c)
	case *AdvanceMQTT:
		return s.applyAdvanceMQTT(c)
	case *DeleteMQTTSession:
		return s.applyDeleteMQTTSession(c)
	case *DeleteRetained:
		return s.applyDeleteRetained(c)
	case *Matched:
		return s.applyMatched(c)
	case *Once:
		return s.applyOnce(c)
	case *BeginRestore:
		return s.applyBeginRestore(c)
	case *RecordRecovery:
		return s.applyRecordRecovery(c)
	case *RestorePart, *RestoreImage, *RestoreMessages, *RestoreShared, *FinishRestore:
		return refuse(PreconditionFailed, "the restore was aborted")
	case *FoundCluster:
		if s.cluster == "" {
			s.cluster = string([]byte(c.ID))
		}
	}
	return Result{}
}
