package fsm

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/rules/imagecheck"
	"github.com/warrenmq/warren/fsm/internal/rules/removal"
	"github.com/warrenmq/warren/fsm/internal/tables/parameters"
)

// applyFinishRestore replaces the state with the restored one. After an error nothing has changed.
func (s *state) applyFinishRestore(c *FinishRestore) error {
	p := s.pending
	if len(p.image) == 0 || p.buffer.Received() > 0 || p.base > imagecheck.MaxCounter {
		return errors.New("it is incomplete")
	}
	totals := make(map[uint64]msgstore.Totals, len(p.queues))
	queues := make(map[uint64]*msgstore.Queue, len(p.queues))
	for _, q := range p.queues {
		totals[q.number-p.base], queues[q.number] = q.messages.Totals(), &q.messages
	}
	i, err := verifyImage(p.image, totals, s.featureLevel)
	if err != nil {
		return err
	}
	target := s.view().capture()
	for _, section := range i.list() {
		section.renumber(offsets{object: p.base, user: target.accounts.LastUser})
	}
	if err := i.annotated.checkMessages(queues); err != nil {
		return err
	}
	if err := i.workQueues.checkMessages(queues); err != nil {
		return err
	}
	if err := i.trash.image().CheckMessages(queues); err != nil {
		return err
	}
	if s.featureLevel >= feature.RestoredClusterName {
		i.keepClusterName()
	}
	if c.ContinueClock {
		i.continueClock(target)
	} else {
		i.resumeClock(target)
	}
	// The next leader may add time that the target's wall clocks have not confirmed yet.
	now := max(i.Clock, s.realNow()-i.v17.RealTime.Max)
	i.keepCluster(target)
	i.keepUsers(target, c.DefaultUser)

	entry, events, churn, enqueued, dedupLimit := s.entry, s.events.entry, s.churn, s.enqueuedBytes, s.dedup.Limit
	s.reset()
	if err := i.fill(s, queues); err != nil {
		panic(fmt.Sprintf("load a verified state: %v", err))
	}
	for s.featureLevel < target.v3.FeatureLevel {
		s.raiseFeatureLevel(s.featureLevel + 1)
	}
	s.parameters.HoldLinks((c.HoldLinks || i.linkHold.LinksHeld) && i.v5.Parameters.Links() > 0)
	s.resetQueues(true)
	s.restartRestoredMQTT()
	if s.featureLevel >= feature.Hold {
		s.beginHold(now)
	}
	s.unclaimAll()
	for _, q := range sortedQueues(s.queues) {
		if q.exclusive {
			s.deleteQueue(q, removal.SessionEnded)
		}
	}
	for _, q := range s.queues {
		q.grown, q.died = false, false
	}
	s.flushDirty()
	// The observer learns nothing about the new objects: the leader restarts its leadership.
	s.entry, s.events.entry, s.churn, s.enqueuedBytes, s.dedup.Limit = entry, events, churn, enqueued, dedupLimit
	s.exchangesChanged, s.ttlChanged, s.entry.restored = true, true, true
	return nil
}

// messageID returns the ID of the message at a position in the current entry.
func (s *state) messageID(position uint64) [2]uint64 {
	return [2]uint64{s.index + s.idOffset, position}
}

// keepClusterName stores the default name of the exporting cluster, which is its ID, if it has
// federation upstreams. The queues of its links are named after it.
func (i *image) keepClusterName() {
	const name = "cluster_name"
	named := slices.ContainsFunc(i.v5.Parameters, func(p parameters.Image) bool { return p.Vhost == 0 && p.Name == name })
	if !named && i.Cluster != "" && len(i.federation.Upstreams) > 0 {
		i.v5.Parameters = append(i.v5.Parameters, parameters.Image{Name: name, Value: strconv.QuoteToASCII(i.Cluster)})
	}
}

// keepCluster replaces what belongs to the exporting cluster or its connections with the target's.
func (i *image) keepCluster(target *image) {
	// Later messages get higher IDs than any message of either cluster.
	lastID := max(i.Index+i.restore.IDOffset, target.Index+target.restore.IDOffset)
	i.restore.IDOffset = lastID + 1 - target.Index
	i.Index, i.Term = target.Index, target.Term
	i.v30.DelayIDLimit, i.defaultLogins = target.v30.DelayIDLimit, target.defaultLogins
	i.holds.Recovery, i.scale, i.console = target.holds.Recovery, target.scale, target.console
	i.Cluster, i.Leader, i.Boots = target.Cluster, target.Leader, target.Boots
	i.Cursor, i.Uploads, i.sessions.Records, i.nativeClients.Records = [2]uint64{}, nil, nil, nil
	for _, p := range target.v5.Parameters {
		if p.Vhost == 0 && p.Name == LoadRecordParameter {
			i.v5.Parameters = append(i.v5.Parameters, p)
		}
	}
}

// keepUsers adds the target's users, permissions and user limits. The export's limits win.
func (i *image) keepUsers(target *image, defaultUser string) {
	named, vhosts := map[string]uint64{}, map[uint64]uint64{}
	for _, v := range i.Vhosts {
		named[v.Name] = v.Number
	}
	for _, v := range target.Vhosts {
		vhosts[v.Number] = named[v.Name]
	}
	i.accounts.rows().Keep(target.accounts.rows(), vhosts, defaultUser)
	i.Users = slices.Concat(target.Users, i.Users)
}
