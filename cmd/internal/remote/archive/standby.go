package archive

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// relistAfter is how long a standby's chain may get nothing before it looks for a newer chain.
const relistAfter = 30 * time.Second

// Standby keeps a state at the end of a growing archive. It is not safe for concurrent use.
type Standby struct {
	reader   Reader
	player   *player   // nil until a base is loaded
	advanced time.Time // when the player last got an object, or the whole archive was listed
}

// NewStandby returns a standby without a state. The caller must call Close.
func NewStandby(r Reader) *Standby { return &Standby{reader: r} }

// Close removes the state.
func (s *Standby) Close() {
	if s.player != nil {
		s.player.Close()
	}
}

// Loaded reports whether a base has been loaded.
func (s *Standby) Loaded() bool { return s.player != nil }

// State returns the replayed state, which is valid until the next call of another method.
func (s *Standby) State() (*State, error) {
	switch p := s.player; {
	case p == nil:
		return nil, errors.New("no base is loaded")
	case p.broken != nil:
		return nil, p.broken
	case p.replay.InRestore():
		return nil, &Refusal{Cause: errInRestore, Earlier: new(p.valid)}
	}
	return s.player.State, s.player.checkHash()
}

// Follow replays the objects that have been added to the chain. It is cheaper than CatchUp, which it
// calls when the chain stops growing.
func (s *Standby) Follow(ctx context.Context) error {
	p := s.player
	if p == nil || time.Since(s.advanced) >= relistAfter {
		return s.CatchUp(ctx)
	}
	var c Chain
	if err := visitObjects(ctx, s.reader.Store, p.base.chain.prefix(), p.base.chain.before(p.sequence), c.add); err != nil {
		return err
	}
	c.findRanges()
	logs := c.consecutiveLogs(p.sequence)
	err := p.play(ctx, logs)
	if err == nil && len(logs) > 0 && !p.Differs {
		s.advanced = time.Now()
	}
	return err
}

// CatchUp returns nil only if the state has reached the archive's newest point. It keeps its state until
// it has loaded a newer one, which it does after a gap.
func (s *Standby) CatchUp(ctx context.Context) error {
	s.advanced = time.Now()
	list, err := List(ctx, s.reader.Store, s.reader.Chain)
	if err != nil {
		return err
	}
	route, err := list.plan(Target{})
	if err != nil {
		return err
	}
	base := route.bases[route.base]
	if done, err := s.resume(ctx, route, base); done {
		return err
	}
	if s.player != nil && s.player.broken != nil { // its disk space may be needed
		s.Close()
		s.player = nil
	}
	reader := s.reader
	defer func() { reader.Progress = nil }() // later steps are small
	p, err := reader.begin(ctx, base)
	if err != nil {
		return err
	}
	s.Close()
	s.player = p
	return p.play(ctx, route.logsFrom(p.sequence))
}

// resume continues with the current state. done is false if loading the newest base would get further.
func (s *Standby) resume(ctx context.Context, route *plan, base object) (done bool, err error) {
	p := s.player
	if p == nil {
		return false, nil
	}
	if cluster, _ := base.chain.split(); cluster != p.Cluster || route.To.Index < p.index {
		return true, fmt.Errorf("the archive no longer has index %d of cluster %s", p.index, p.Cluster)
	}
	logs := route.logsFrom(p.sequence)
	if base.chain != p.base.chain || len(logs) > 0 && logs[0].sequence != p.sequence {
		return false, nil
	}
	switch err = p.play(ctx, logs); {
	case p.broken != nil || p.Differs:
		return base == p.base && !errors.As(err, new(workDirError)), err
	case err != nil:
		return base.sequence <= p.sequence, err
	}
	return p.index >= route.To.Index, nil
}
