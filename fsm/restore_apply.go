package fsm

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/digest"
	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/keyed"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/rules/death"
	"github.com/warrenmq/warren/fsm/internal/rules/imagecheck"
	"github.com/warrenmq/warren/fsm/internal/tables/upload"
	"github.com/warrenmq/warren/fsm/store"
)

// maxRestoreBuffer limits the bytes of consecutive RestorePart commands, and so an export's state
// without its messages. It is scaled, but a snapshot cannot encode a pending image of 4 GiB.
func (s *state) maxRestoreBuffer() uint64 { return min(s.scale.Apply(2<<30), 4000<<20) }

// LoadRecordParameter is the global parameter in which the leader records the definitions that it
// has loaded at startup. It does not keep a state from being empty, and a restore keeps it.
const LoadRecordParameter = "warren_loaded_definitions"

// pendingRestore is a restore in progress. Only snapshots and the state hash see it.
//
// Every object of the export gets its number plus base, so that no number is reused (rule 2) and
// the message files of an aborted restore are never taken for those of the next one.
type pendingRestore struct {
	base     uint64
	received uint64         // bytes of all commands so far
	buffer   *upload.Upload // the bytes of RestorePart commands that no command has consumed yet
	image    []byte         // the export's encoded state; empty before RestoreImage
	queues   queueList      // only their number, messages and memory usage are set

	// Derived fields.
	sum uint64 // hash of image and queues
}

func (p *pendingRestore) mix(h uint64) uint64 {
	return digest.Mix(digest.Mix(digest.Mix(digest.Mix(h, p.base), p.received), p.buffer.Sum()), p.sum)
}

func pendingDigest(q *queue) uint64 { return q.messages.Digest(digest.Mix(digest.SeedQueue, q.number)) }

// pendingQueues returns the queues of the restore in progress, if there is one.
func (s *state) pendingQueues() []*queue {
	if s.pending == nil {
		return nil
	}
	return s.pending.queues
}

// storedQueue is like anyQueue, but also finds trash holders and the queues of a restore in progress.
func (s *state) storedQueue(number uint64) *queue {
	if s.pending != nil && number > s.pending.base {
		return s.pending.queues.find(number)
	}
	return cmp.Or(s.anyQueue(number), s.trashHolders[number])
}

// CheckRestore returns the refusal that BeginRestore would get now. A state is empty if it has no
// queues, bindings, policies, parameters or MQTT state, and only the built-in vhost and exchanges. It
// may have users, permissions and trash.
func (m *Machine) CheckRestore() Result { return m.CheckBeginRestore(BeginRestore{}) }

// CheckBeginRestore returns the refusal that c would get now.
func (m *Machine) CheckBeginRestore(c BeginRestore) Result {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if r := checkLevel(c, stateOf(m).featureLevel); r.Code != OK {
		return r
	}
	return stateOf(m).checkEmpty(c.Replace)
}

func (s *state) checkEmpty(replace bool) Result {
	if s.pending != nil {
		return restoreInProgress()
	}
	var vhosts, exchanges, policies int
	for _, v := range s.vhosts {
		policies += v.policies.Len()
		if v.name != "/" {
			vhosts++
		}
		for name := range v.exchanges {
			if name != "" && !strings.HasPrefix(name, "amq.") {
				exchanges++
			}
		}
	}
	parameters := s.parameters.Len()
	if _, ok := s.parameters.Get(0, "", LoadRecordParameter); ok {
		parameters--
	}
	if _, ok := s.parameters.Get(0, "", RabbitMQDefaultsParameter); ok && s.featureLevel >= feature.RabbitMQDefaults {
		parameters--
	}
	if _, ok := s.parameters.Get(0, "", DeliveryLimitParameter); ok && s.featureLevel >= feature.DefaultDeliveryLimit {
		parameters--
	}
	var found []string
	for _, c := range []struct {
		kind  string
		count int
	}{{"vhosts besides '/'", vhosts}, {"queues", s.byNumber.Len() - s.countDelayQueues() - len(s.trashHolders)},
		{"delay queues", s.countDelayQueues()}, {"exchanges", exchanges},
		{"bindings", s.bindings.Len()}, {"policies", policies}, {"parameters", parameters},
		{"MQTT sessions", int(s.mqttSessions.Total()[keyed.Count])}, {"retained messages", int(s.retained.Total()[keyed.Count])}} {
		if c.count > 0 {
			found = append(found, fmt.Sprintf("%s: %d", c.kind, c.count))
		}
	}
	messages := s.retained.Total()[keyed.Count]
	for e := s.byNumber.Front(); e != nil; e = e.Next() { // the totals lack the current entry's messages
		q := e.Value.(*queue)
		messages += q.messages.Len() + q.messages.DyingLen()
	}
	switch {
	case len(found) == 0, replace && messages == 0:
		return Result{}
	case replace:
		return refuse(PreconditionFailed, "the cluster is not empty (messages: %d), and a restore replaces only a cluster "+
			"without messages: consume them, or restore into a new cluster", messages)
	case messages == 0 && s.featureLevel >= feature.Hold: // warren restore matches the text's end
		return refuse(PreconditionFailed, "the cluster is not empty (%s), but holds no messages: add --replace to "+
			"replace these objects with those of the backup", strings.Join(found, ", "))
	}
	return refuse(PreconditionFailed, "the cluster is not empty (%s): restore into a new cluster, before clients "+
		"or --load-definitions declare anything", strings.Join(found, ", "))
}

func restoreInProgress() Result { return refuse(PreconditionFailed, "a restore is in progress") }

func (s *state) applyBeginRestore(c *BeginRestore) Result {
	r := s.checkEmpty(c.Replace)
	if r.Code == OK {
		s.pending = &pendingRestore{base: s.lastNumber, buffer: upload.New()}
	}
	return r
}

// dispatchRestoring takes the place of dispatch while a restore is in progress.
func (s *state) dispatchRestoring(c Command) Result {
	var err error
	p := s.pending
	switch c := c.(type) {
	case *LeaderStarted, *LeaderResumed:
		s.abortRestore()
		return s.dispatch(c)
	case *MemberBoots, *FoundCluster, *MarkNewCluster, *ClientGone, *OpenSession, *RecordClient, *MarkLate, *ClockOffset:
		return s.dispatch(c)
	case *RestorePart:
		p.received += uint64(len(c.Bytes))
		p.buffer.Add(c.Bytes)
		if p.buffer.Received() > s.maxRestoreBuffer() {
			err = fmt.Errorf("its state without messages exceeds %d bytes", s.maxRestoreBuffer())
		}
	case *RestoreImage:
		err = s.applyRestoreImage(p.take(c.Bytes))
	case *RestoreMessages:
		err = s.applyRestoreMessages(c.Queue, p.take(c.Bytes))
	case *RestoreShared:
		err = s.applyRestoreShared(p.take(c.Bytes))
	case *FinishRestore:
		err = s.applyFinishRestore(c)
	default:
		return restoreInProgress()
	}
	if err != nil {
		s.abortRestore()
		return refuse(PreconditionFailed, "the backup cannot be restored: %v", err)
	}
	// The leader throttles a restore like a publisher to one growing queue.
	return Result{Longest: Backlog{Queue: p.base + 1, Bytes: p.received}}
}

// take empties the buffer, and returns its bytes followed by tail.
func (p *pendingRestore) take(tail []byte) []byte {
	p.received += uint64(len(tail))
	if p.buffer.Received() == 0 {
		return tail
	}
	p.buffer.Add(tail)
	whole := p.buffer.Body()
	p.buffer = upload.New()
	return whole
}

// applyRestoreImage stores the export's state, which FinishRestore decodes, and creates its queues.
func (s *state) applyRestoreImage(b []byte) error {
	p := s.pending
	m, err := store.ReadManifest(bytes.NewReader(b))
	if err != nil || len(m.State) == 0 || len(m.Segments) > 0 || len(p.image) > 0 {
		return errors.New("its manifest is malformed or repeated") // err depends on the release
	}
	p.setImage(m.State)
	for _, q := range m.Queues {
		messages, err := msgstore.NewQueue(q.Last)
		if err != nil {
			return err
		}
		if q.Number == 0 || q.Number > imagecheck.MaxNumber || p.base > imagecheck.MaxCounter {
			return fmt.Errorf("queue number %d is out of range", q.Number)
		}
		s.lastNumber = p.base + q.Number
		s.addPendingQueue(s.lastNumber, messages)
	}
	return nil
}

func (p *pendingRestore) setImage(image []byte) {
	p.image = image
	p.sum += digest.Bytes(digest.SeedState, image)
}

func (s *state) addPendingQueue(number uint64, messages *msgstore.Queue) {
	q := &queue{number: number, messages: *messages}
	s.pending.queues = append(s.pending.queues, q)
	s.pending.sum += pendingDigest(q)
	s.updateMemoryUsage(q)
}

// exportLimits bounds the messages of an export. Dead-lettering adds headers to properties that may
// already have their maximum size.
var exportLimits = msgstore.Limits{Properties: 16 * maxPropertyBytes, Body: MaxBody, Name: MaxNameBytes,
	Deaths: death.MaxDeaths}

func (s *state) applyRestoreMessages(number uint64, b []byte) error {
	q := s.pending.queues.find(s.pending.base + number)
	if q == nil {
		return fmt.Errorf("it has messages for the unknown queue %d", number)
	}
	s.pending.sum -= pendingDigest(q)
	limits := exportLimits
	if s.featureLevel < feature.RestoredNames {
		limits.Name = 0
	}
	memory, err := q.messages.Import(b, limits)
	s.pending.sum += pendingDigest(q)
	s.enqueuedBytes += memory
	s.updateMemoryUsage(q)
	return err
}

func (s *state) applyRestoreShared(b []byte) error {
	p, changed := s.pending, map[uint64]*queue{}
	memory, err := msgstore.ImportGroups(b, exportLimits, func(number uint64) *msgstore.Queue {
		q := changed[number]
		if q == nil {
			if q = p.queues.find(p.base + number); q == nil {
				return nil
			}
			changed[number], p.sum = q, p.sum-pendingDigest(q)
		}
		return &q.messages
	})
	for _, q := range changed { // sums do not depend on the order
		p.sum += pendingDigest(q)
		s.updateMemoryUsage(q)
	}
	s.enqueuedBytes += memory
	return err
}

// abortRestore discards the restore in progress. Only the numbers that it reserved remain used.
func (s *state) abortRestore() {
	for _, q := range s.pending.queues {
		s.memory.Sub(q.memoryUsage)
	}
	s.pending = nil
}

type restoreSection struct {
	IDOffset uint64

	// The restore in progress. The snapshot stores its messages like those of any queue.
	Restoring      bool
	Base, Received uint64
	Parts          [][]byte
	Image          []byte
	Queues         []uint64
}

// viewRestore shares only immutable data with the state.
func (s *state) viewRestore() restoreSection {
	i := restoreSection{IDOffset: s.idOffset}
	if p := s.pending; p != nil {
		i.Restoring, i.Base, i.Received = true, p.base, p.received
		i.Parts, i.Image = p.buffer.Parts(), p.image
		for _, q := range p.queues {
			i.Queues = append(i.Queues, q.number)
		}
	}
	return i
}

func (i *restoreSection) capture(v *saver) { *i = v.restore }
func (i *restoreSection) renumber(offsets) {} // verifyImage refuses a restore in progress

func (i *restoreSection) load(l *loader) error {
	if l.idOffset = i.IDOffset; !i.Restoring {
		return nil
	}
	l.pending = &pendingRestore{base: i.Base, buffer: upload.New()}
	l.pending.received = i.Received
	for _, part := range i.Parts {
		l.pending.buffer.Add(part)
	}
	if len(i.Image) > 0 {
		l.pending.setImage(i.Image)
	}
	for _, number := range i.Queues {
		if l.messages[number] == nil {
			return imagecheck.Missing("restored queue", number, "list of messages", number)
		}
		l.addPendingQueue(number, l.messages[number])
	}
	return nil
}
