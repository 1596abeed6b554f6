package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"
)

// relistAfter is how long a standby's chain may get nothing before it looks for a newer chain.
const relistAfter = 30 * time.Second

// probeTimeout is how long Reachable waits for the store.
const probeTimeout = 10 * time.Second

// Standby keeps a state at the end of a growing archive. It follows the reader's chain or cluster
// through gaps and recoveries. Only its metrics are safe for concurrent use.
type Standby struct {
	reader   Reader
	player   *player   // nil until a base is loaded
	advanced time.Time // when the player last got an object, or the whole archive was listed
	problem  error     // of the last CatchUp, unless the player has advanced since

	cluster selection                 // of the reader's chain, which may be pruned
	known   map[string]bool           // the clusters in the first listing, among which the operator has chosen
	asOf    atomic.Pointer[time.Time] // of the last usable state, or the start
}

// NewStandby returns a standby without a state. The caller must call Close.
func NewStandby(r Reader) *Standby {
	s := &Standby{reader: r, cluster: selection(r.Chain)}
	s.asOf.Store(new(time.Now()))
	return s
}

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

// Reachable reports whether the store answers. A base must be loaded.
func (s *Standby) Reachable(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	_, err := s.reader.Store.Has(ctx, s.player.base.name())
	return err == nil
}

// Follow replays the objects that have been added to the chain. It is cheaper than CatchUp, which it
// calls when the chain stops growing.
func (s *Standby) Follow(ctx context.Context) error {
	if s.player == nil || time.Since(s.advanced) >= relistAfter {
		return s.CatchUp(ctx)
	}
	defer s.recordAge()
	if err := s.extend(ctx); err != nil {
		return err
	}
	return s.problem
}

func (s *Standby) recordAge() {
	if state, err := s.State(); err == nil {
		s.asOf.Store(new(state.Point().Time))
	}
}

// extend replays the rest of the player's chain.
func (s *Standby) extend(ctx context.Context) error {
	p := s.player
	var c Chain
	if err := visitObjects(ctx, s.reader.Store, p.base.chain.prefix(), p.base.chain.before(p.sequence), c.add); err != nil {
		return err
	}
	c.findRanges()
	logs := c.consecutiveLogs(p.sequence)
	err := p.play(ctx, logs)
	if err == nil && len(logs) > 0 && !p.Differs {
		s.advanced, s.problem = time.Now(), nil
	}
	return err
}

// CatchUp returns nil only if the state has reached the archive's newest point. Otherwise it gets
// as far as it can. It keeps its state until it has loaded a newer one, which it does after a gap.
func (s *Standby) CatchUp(ctx context.Context) error {
	defer s.recordAge()
	all, err := List(ctx, s.reader.Store, "")
	if err == nil {
		if err = s.reachNewest(ctx, all); err != nil && !inconclusive(err) && s.player != nil {
			_ = s.extend(ctx) // err already says that the state is not the newest
		}
	}
	s.advanced, s.problem = time.Now(), err
	return err
}

func (s *Standby) reachNewest(ctx context.Context, all Catalog) error {
	chosen := selection(s.reader.Chain)
	if s.known == nil {
		s.known = map[string]bool{}
		for _, c := range all {
			s.known[c.Cluster] = true
			if chosen.names(c) {
				s.cluster = selection(c.Cluster)
			}
		}
	}
	list, err := all.only(s.cluster)
	if err != nil {
		return err
	}
	plans, err := list.plans(Target{}, chosen)
	own := slices.IndexFunc(plans, func(p *plan) bool { return s.player != nil && p.chain.id() == s.player.base.chain })
	if own > 0 && plans[0].To.Time.Sub(plans[own].To.Time) < relistAfter { // avoids loading a base
		plans[0], plans[own] = plans[own], plans[0]
	}
	for _, route := range plans {
		if err = cmp.Or(s.advance(ctx, list, route), route.short); err != nil {
			continue
		}
		if c := all.newer(route); c != nil {
			s.player.Note = describeNewer(c)
			if !s.known[c.Cluster] || descends(c.Cluster, s.player.Cluster) {
				return errors.New(s.player.Note + "; if that cluster has your data, restart the standby with its ID in --chain")
			}
		}
		break
	}
	return err
}

// advance replays a plan's range to its end.
func (s *Standby) advance(ctx context.Context, list Catalog, route *plan) error {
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
	err = p.play(ctx, route.logsFrom(p.sequence))
	unused := list.checkSuccession(route, p.State)
	if p.replay.InRestore() && s.player != nil {
		err = cmp.Or(err, errInRestore)
	}
	usable := p.broken == nil && !p.replay.InRestore()
	if unused != nil || err != nil && s.player != nil && (!usable || !p.Point().Time.After(s.player.Point().Time)) {
		p.Close()
		return cmp.Or(err, unused)
	}
	s.Close()
	s.player = p
	return err
}

// resume continues with the current state. done is false if loading the newest base would get further.
func (s *Standby) resume(ctx context.Context, route *plan, base object) (done bool, err error) {
	p := s.player
	if p == nil {
		return false, nil
	}
	// A later history, such as that of a recovered cluster, may have lower indexes.
	later := base.chain != p.base.chain && route.To.Time.After(p.Point().Time)
	if !later && (route.chain.Cluster != p.Cluster || route.To.Index < p.index) {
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
