package archive

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/backupfile"
	"github.com/warrenmq/warren/protocol/logstream"
)

// maxUntimedBytes limits consecutive entries without a time. A leadership begins with a few small ones.
const maxUntimedBytes = 64 << 20

var (
	errReached   = errors.New("the target is reached")
	errInRestore = errors.New("the cluster was loading a backup at that point")
)

// Restore returns the state at a target, or an error if it cannot reach exactly that. The caller must
// close the state.
func (r *Reader) Restore(ctx context.Context, t Target) (*State, error) {
	all, err := List(ctx, r.Store, "")
	if err != nil {
		return nil, err
	}
	s, _, err := r.restore(ctx, all, t)
	return s, err
}

// restore chooses among all chains of the store.
func (r *Reader) restore(ctx context.Context, all Catalog, t Target) (*State, *plan, error) {
	list, err := all.only(selection(r.Chain))
	if err != nil {
		return nil, nil, err
	}
	s, route, err := r.restoreFrom(ctx, list, t)
	if refusal, ok := errors.AsType[*Refusal](err); ok {
		refusal.among = list
	}
	if err != nil || t != (Target{}) {
		return s, route, err
	}
	if err := list.checkSuccession(route, s); err != nil {
		s.Close()
		return nil, nil, err
	}
	if c := all.newer(route); c != nil {
		s.Note = describeNewer(c)
	}
	return s, route, nil
}

// restoreFrom tries each chain that has the target.
func (r *Reader) restoreFrom(ctx context.Context, list Catalog, t Target) (*State, *plan, error) {
	plans, failure := list.plans(t, selection(r.Chain))
	for _, route := range plans {
		s, err := r.replayPlan(ctx, route, t)
		if err == nil {
			return s, route, nil
		} else if failure == nil || inconclusive(err) {
			failure = err
		}
	}
	return nil, nil, failure
}

func (r *Reader) replayPlan(ctx context.Context, route *plan, t Target) (*State, error) {
	if route.short != nil {
		return nil, route.short
	}
	p, err := r.beginPlan(ctx, route, t)
	if err != nil {
		return nil, err
	}
	if err = p.reach(ctx, route); err == nil {
		err = p.checkHash()
	}
	if err != nil {
		p.Close()
		return nil, err
	}
	return p.State, nil
}

// beginPlan loads the plan's base, or an earlier one if a wrong clock has put a later state into it.
func (r *Reader) beginPlan(ctx context.Context, route *plan, t Target) (*player, error) {
	for ; ; route.base-- {
		base := route.bases[route.base]
		p, err := r.begin(ctx, base)
		switch {
		case inconclusive(err):
			return nil, err
		case err != nil:
			if route.base > 0 {
				err = fmt.Errorf("%w; if you move this base out of the archive, an earlier one is replayed instead", err)
			}
			return nil, &Refusal{Target: t, Cause: err, Earlier: route.beforeBase(), Later: route.nextBase(0)}
		case !t.byTime() || !p.changed().After(t.Time):
			p.target = t
			return p, nil
		}
		first := p.Point()
		p.Close()
		if route.base == 0 {
			return nil, &Refusal{Target: t, Cause: errors.New("it is outside the archive"), Earlier: route.earlier, Later: &first}
		}
	}
}

// player applies a chain's log objects to a state, and checks that nothing is left out.
type player struct {
	*State
	reader *Reader
	base   object
	target Target

	sequence uint64 // of the next log object
	previous string // the digest of the object before it; empty at first
	index    uint64 // of the last entry that was read, or the base's
	broken   error  // an entry could not be applied, so the state is unusable

	// Entries without a time wait for the next record with one, which tells whether they precede a target.
	untimed      []logstream.Record
	untimedBytes int
	covered      bool // the last heartbeat is not before the target's time

	valid   Point // the last point outside a restore
	overrun bool  // the target is inside a restore, whose end is being sought

	readIdle bool                 // also read the objects that hold only heartbeats
	applied  func(fsm.Comparison) // is called after each command and heartbeat; may be nil
}

func (r *Reader) begin(ctx context.Context, base object) (*player, error) {
	p := &player{reader: r, base: base, sequence: base.sequence, index: base.Index}
	err := r.readBase(ctx, base, func(file *backupfile.Reader) (err error) {
		p.State, err = Load(file, r.WorkDir)
		return err
	})
	if err != nil {
		if p.State != nil {
			p.Close()
		}
		return nil, err
	}
	p.valid = p.Point()
	return p, nil
}

// reach replays up to the target.
func (p *player) reach(ctx context.Context, route *plan) error {
	t := p.target
	if route.baseOnly || t.Index > 0 && t.Index == p.index {
		return nil
	}
	err := p.play(ctx, route.logsFrom(p.sequence))
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case inconclusive(err) && (!p.covered || p.broken != nil || p.overrun || p.replay.InRestore()):
		return err
	case p.broken != nil:
	case p.replay.InRestore() && (err == nil || p.overrun):
		err = errInRestore
	case p.overrun:
		return &Refusal{Target: t, Cause: errInRestore, Earlier: &p.valid, Later: new(p.Point())}
	case p.replay.InRestore():
	case err == errReached, p.covered, err == nil && t == (Target{}):
		if t.byTime() {
			p.current = t.Time
		}
		return nil
	case err == nil:
		err = errors.New("the archived log ends before it")
	}
	return &Refusal{Target: t, Cause: err, Earlier: route.lastIntact(p.valid), Later: route.nextBase(p.sequence)}
}

func (p *player) checkHash() error {
	if !p.Differs || p.reader.AcceptMismatch {
		return nil
	}
	return fmt.Errorf("the replayed state differs from the cluster's, perhaps because a node had diverged; the hashes "+
		"last matched at index %d: use --until %[1]d, or --accept-mismatch", p.Matched)
}

// play applies consecutive log objects, the first of which has p.sequence. It returns errReached at the
// target. Unless p.broken is set, it may be called again after an error.
func (p *player) play(ctx context.Context, logs []object) error {
	var needed []object
	var total uint64
	for i, o := range logs {
		// The continuity of the entries shows that nothing is lost with the objects of an idle period.
		if !p.readIdle && i > 0 && i+1 < len(logs) && logs[i-1].Index == logs[i+1].Index {
			continue
		}
		needed = append(needed, o)
		if i == 0 || !p.target.before(logs[i-1].Point) {
			total += uint64(o.size)
		}
	}
	if len(needed) == 0 || p.broken != nil {
		return p.broken
	}
	decoder, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(8*zstdWindow))
	if err != nil {
		return err
	}
	defer decoder.Close()
	shown := p.reader.Progress.begin("replaying the log", total)
	defer shown.Close()
	for i, d := range p.reader.downloads(ctx, needed) {
		o := needed[i]
		if o.sequence > p.sequence {
			p.passed(logs[findSequence(logs, o.sequence-1)])
		}
		if err = d.err; err == nil {
			err = p.playObject(o, d.data, decoder)
		}
		if err == errReached {
			return err
		} else if err != nil {
			return objectError(o, err)
		}
		p.passed(o)
		_, _ = shown.Write(d.data)
	}
	return nil
}

func (p *player) passed(o object) {
	p.sequence, p.previous = o.sequence+1, hex.EncodeToString(o.digest[:])
}

func (p *player) playObject(o object, data []byte, stream *zstd.Decoder) error {
	plain, err := p.reader.Keys.Decrypt(bytes.NewReader(data))
	if err == nil {
		err = stream.Reset(plain)
	}
	if err != nil {
		return err
	}
	h, err := logstream.ReadHeader(stream)
	if err != nil {
		return err
	}
	if chainID(h.Cluster+"/"+h.Chain) != o.chain || h.Sequence != o.sequence || p.previous != "" && h.Previous != p.previous {
		return fmt.Errorf("it does not follow log object %d of its chain", o.sequence-1)
	}
	var last uint64
	for err == nil {
		var r logstream.Record
		if r, err = logstream.Read(stream); err == nil {
			last, err = r.Index, p.playRecord(r)
		}
	}
	if err != io.EOF {
		return err
	} else if last != o.Index {
		return fmt.Errorf("it ends at index %d, unlike its name", last)
	}
	return nil
}

func (p *player) playRecord(r logstream.Record) error {
	switch {
	case r.Index < p.base.Index, r.Index == p.base.Index && r.Kind.IsEntry():
		return nil // the base includes it
	case !r.Kind.IsEntry():
		return p.playHeartbeat(r)
	case r.Index != p.index+1:
		return fmt.Errorf("entry %d follows entry %d", r.Index, p.index)
	}
	p.index = r.Index
	if r.Kind == logstream.Command {
		if err := p.playCommand(r); err != nil {
			return err
		}
	}
	if p.overrun || r.Index == p.target.Index {
		return p.stop()
	}
	return nil
}

// stop returns errReached, or continues to the end of a restore so that a refusal can name it.
func (p *player) stop() error {
	if p.replay.InRestore() {
		p.overrun = true
		return nil
	}
	return errReached
}

func (p *player) playCommand(r logstream.Record) error {
	p.untimed, p.untimedBytes = append(p.untimed, r), p.untimedBytes+len(r.Data)
	if p.target.byTime() && !p.overrun {
		switch at := p.replay.TimeOf(r.Term, r.Data); {
		case at == 0 && p.untimedBytes > maxUntimedBytes:
			return fmt.Errorf("too many entries before index %d have no time: choose the point by its index", r.Index)
		case at == 0:
			return nil
		case time.UnixMilli(at).After(p.target.Time):
			if err := p.stop(); err != nil {
				return err
			}
		}
	}
	return p.applyUntimed()
}

func (p *player) playHeartbeat(r logstream.Record) error {
	beat, err := r.Heartbeat()
	if err != nil {
		return err
	} else if beat.Index != p.index {
		return fmt.Errorf("a heartbeat for index %d follows entry %d", beat.Index, p.index)
	}
	// Only the leader's entries end a replay, because a follower's clock may be wrong.
	p.covered = p.target.byTime() && !beat.Time.Before(p.target.Time)
	if !p.covered {
		if err := p.applyUntimed(); err != nil {
			return err
		}
	}
	if index, hash := p.Hash(); index == beat.Index {
		p.current = beat.Time
		p.record(fsm.Comparison{Index: index, Equal: hash == beat.Hash})
	}
	return nil
}

func (p *player) applyUntimed() error {
	for _, r := range p.untimed {
		audit, err := p.replay.Apply(r.Index, r.Term, r.Data)
		if errors.Is(err, fsm.ErrEntry) {
			err = fmt.Errorf("this release of Warren cannot replay entry %d: %w", r.Index, err)
		}
		if err != nil {
			p.broken = err
			return err
		}
		p.record(audit)
	}
	clear(p.untimed)
	p.untimed, p.untimedBytes = p.untimed[:0], 0
	return nil
}

// record notes the state after a command or a heartbeat.
func (p *player) record(c fsm.Comparison) {
	if c.Index > 0 {
		p.Differs = !c.Equal
	}
	if c.Equal {
		p.Matched = max(p.Matched, c.Index)
	}
	if !p.overrun && !p.replay.InRestore() {
		p.valid = p.Point()
	}
	if p.applied != nil {
		p.applied(c)
	}
}
