package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/rules/arguments"
	"github.com/warrenmq/warren/fsm/internal/rules/imagecheck"
	"github.com/warrenmq/warren/fsm/internal/rules/route"
	"github.com/warrenmq/warren/fsm/store"
)

// A snapshot comes from a member, but an export to restore comes from a user. Its hash shows only
// that it is intact, so this file also checks the invariants that apply and snapshots rely on.
// FinishRestore runs these checks, so they may change only with a feature level.

// verifyImage decodes an export's state and verifies it, given the totals of each queue's messages
// and the highest feature level to accept.
func verifyImage(b []byte, totals map[uint64]msgstore.Totals, level uint16) (*image, error) {
	i, err := decodeExportImage(b, level)
	if err != nil {
		return nil, err
	}
	if i.restore.Restoring {
		return nil, errors.New("it was taken while a restore was in progress")
	}
	c := imageCheck{image: i, vhostOf: map[uint64]uint64{}}
	c.checkGlobals()
	c.checkTopology(totals)
	c.checkStreams(totals)
	i.trash.image().Check(&c.Report, c.vhostOf, i.Clock)
	i.Policies.Check(&c.Report)
	i.v30.Combinable.Check(&c.Report)
	i.Windows.Check(&c.Report)
	i.keptPolicies.Kept.Check(&c.Report, i.LastNumber)
	c.checkProducers()
	i.accounts.rows().Check(&c.Report, i.v3.FeatureLevel)
	if c.Err != nil {
		return nil, c.Err
	}
	empty := make(map[uint64]*msgstore.Queue, len(totals))
	for number := range totals {
		empty[number] = new(msgstore.Queue)
	}
	s, err := i.state(empty)
	if err != nil {
		return nil, err
	}
	c.checkDerived(s)
	if c.Err != nil {
		return nil, c.Err
	}
	for e := s.byNumber.Front(); e != nil; e = e.Next() {
		q := e.Value.(*queue)
		s.sum += q.messages.DigestWith(q.digestWithoutMessages(), totals[q.number]) - q.hash
	}
	s.sum += i.trash.image().MessagesSum()
	if got := s.hash(); got != i.Hash {
		return nil, fmt.Errorf("its contents have the state hash %x, but it recorded %x", got, i.Hash)
	}
	return i, nil
}

// decodeExportImage is decodeImage for untrusted bytes. It refuses formats above a feature level.
func decodeExportImage(b []byte, level uint16) (*image, error) {
	version, err := readImageVersion(b)
	if newest := imageVersion(level); err == nil && version > uint64(newest) {
		return nil, fmt.Errorf("its state has version %d, but feature level %d reads up to %d: %w",
			version, level, newest, store.ErrNewerFormat)
	}
	r := bytes.NewReader(b)
	d := msgpack.NewDecoder(r)
	shape := func(section any) error { return imagecheck.Shape(d, reflect.TypeOf(section).Elem()) }
	if err != nil || new(image).eachSection(uint16(version), shape) != nil || r.Len() > 0 {
		return nil, errors.New("its state is malformed")
	}
	i, err := decodeImage(b)
	switch {
	case errors.Is(err, store.ErrNewerFormat) || err == nil && i.v3.FeatureLevel > level:
		return nil, fmt.Errorf("its feature level is above %d: %w", level, store.ErrNewerFormat)
	case err != nil:
		return nil, errors.New("its state is malformed")
	}
	if i.Version != imageVersion(i.v3.FeatureLevel) || i.HashVersion != hashVersion(i.v3.FeatureLevel) {
		return nil, fmt.Errorf("its versions do not match its feature level %d", i.v3.FeatureLevel)
	}
	return i, nil
}

// imageCheck holds the progress of checking an image.
type imageCheck struct {
	*image
	vhostOf map[uint64]uint64 // by object number
	imagecheck.Report
}

// object checks what vhosts, exchanges and queues have in common.
func (c *imageCheck) object(kind string, number, vhost uint64, name string, arguments []byte) {
	_, taken := c.vhostOf[number]
	c.Require(!taken && number > 0 && number <= c.LastNumber, kind, name, "has an invalid number")
	c.Require(imagecheck.WellFormed(name, arguments), kind, name, "has an invalid name or invalid arguments")
	c.vhostOf[number] = vhost
}

func (c *imageCheck) checkGlobals() {
	c.Require(max(c.LastNumber, c.accounts.LastUser, c.Index, c.restore.IDOffset, uint64(c.Clock)) <= imagecheck.MaxNumber &&
		c.LastStamp <= imagecheck.MaxCounter, "cluster", c.Cluster, "has a counter or a clock that is out of range")
}

func (c *imageCheck) checkTopology(totals map[uint64]msgstore.Totals) {
	for _, v := range c.Vhosts {
		c.object("vhost", v.Number, v.Number, v.Name, nil)
		c.Unique("vhost", 0, v.Name)
	}
	for n, e := range c.Exchanges {
		c.object("exchange", e.Number, e.Vhost, e.Name, e.Arguments)
		c.Require(n == 0 || c.Exchanges[n-1].Number < e.Number, "exchange", e.Name, "is out of order")
		c.Unique("exchange", e.Vhost, e.Name)
	}
	c.Require(len(totals) == len(c.Queues), "cluster", c.Cluster, "has messages without a queue")
	trashed, _ := c.trash.image().Counts()
	for n, q := range c.Queues {
		c.object("queue", q.Number, q.Vhost, q.Name, q.Arguments)
		t, valid := totals[q.Number]
		inTrash, hasParts := trashed[q.Number]
		valid = valid && inTrash <= t.Live
		switch {
		case q.Name == "" && q.Lingers:
			valid = valid && hasParts && t.Live == inTrash && t.Dying == 0 && q.Durable && !q.AutoDelete && len(q.Arguments) == 0
		case q.Name == "":
			valid = valid && q.Durable && !q.AutoDelete && t.Dying == 0
		case q.Lingers:
			valid = valid && t.Live == inTrash && t.Dying > 0
		default:
			c.Unique("queue", q.Vhost, q.Name)
		}
		c.Require(valid && !(q.Durable && q.Exclusive) && t.Last <= imagecheck.MaxCounter && (n == 0 || c.Queues[n-1].Number < q.Number) &&
			msgstore.ValidArrivals(q.Arrivals, max(c.Clock, 1)), "queue", q.Name, "is inconsistent")
	}
	seen := make(map[bindingKey]bool, len(c.Bindings))
	for _, b := range c.Bindings {
		key := bindingKey{b.Source, b.Destination, b.Key, string(b.Arguments)}
		c.Require(!seen[key] && c.vhostOf[b.Source] == c.vhostOf[b.Destination] && imagecheck.WellFormed(b.Key, b.Arguments),
			"binding", b.Key, "is invalid")
		seen[key] = true
	}
}

// checkDerived checks what only the state built from the image shows.
func (c *imageCheck) checkDerived(s *state) {
	for e := range s.exchanges.View().All {
		c.Require(arguments.CheckExchangeType(e.kind, s.featureLevel).Code == OK &&
			arguments.CheckExchangeType(e.routes, s.featureLevel).Code == OK, "exchange", e.name, "has an unknown type")
	}
	for b := range s.bindings.View().All {
		valid := b.source.name != "" && (b.queue == nil || !b.queue.isDelayQueue())
		switch b.source.routes {
		case route.Headers:
			valid = valid && b.criteria != nil
		case route.ConsistentHash:
			_, r := route.ParseWeight(b.key)
			valid = valid && r.Code == OK
		}
		c.Require(valid, "binding", b.key, "is invalid")
	}
	delayQueues := 0
	for _, q := range c.Queues {
		if q.Name == "" && !q.Lingers {
			delayQueues++
		}
	}
	c.Require(delayQueues == s.countDelayQueues(), "cluster", c.Cluster, "has delayed messages without an exchange")
}
