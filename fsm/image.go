package fsm

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/tables/dedup"
	"github.com/warrenmq/warren/fsm/internal/tables/policy"
	"github.com/warrenmq/warren/fsm/internal/tables/producer"
	"github.com/warrenmq/warren/fsm/internal/tables/upload"
)

// image is the state without its messages, as encoded in a snapshot. Its exported fields are the
// first section. Those of the structs in this file must never change: see image_sections.go.
type image struct {
	Version     uint16
	HashVersion uint16
	Hash        uint64 // hash of the whole state, including messages
	Index, Term uint64
	Clock       int64
	Cluster     string
	Leader      string
	Boots       []MemberBoot
	LastNumber  uint64
	LastStamp   uint64
	Cursor      [2]uint64
	Counters    []uint64
	Vhosts      []vhostImage
	Exchanges   []exchangeImage
	Queues      queueImages
	Bindings    bindingImages
	Producers   []producer.Image // least recently used first
	Uploads     []upload.Image
	Windows     dedup.Images
	Policies    policy.Images
	Users       []userImage // only users that have limits

	sections `msgpack:"-"` // each is a further array
}

type vhostImage struct {
	Number  uint64
	Name    string
	Waiting []waitingImage // sorted by exchange
	Limits  [2]uint64      // max-connections and max-queues, each plus one; 0 means unlimited
	Bytes   uint64         // max-bytes plus one; 0 means unlimited
	Rate    uint64         // max-publish-rate plus one; 0 means unlimited
}

type userImage struct {
	Name   string
	Limits [2]uint64 // max-connections and max-channels, each plus one; 0 means unlimited
	Rate   uint64
}

type waitingImage struct {
	Exchange string
	Messages uint64
}

type exchangeImage struct {
	Number, Vhost uint64
	Name, Kind    string
	Durable       bool
	AutoDelete    bool
	Internal      bool
	Arguments     []byte
}

type queueImage struct {
	Number, Vhost   uint64
	Name            string
	Durable         bool
	Exclusive       bool
	AutoDelete      bool
	Arguments       []byte
	OwnerTerm       uint64
	OwnerNumber     uint64
	Mark, Suspicion uint64
	HadConsumer     bool
	InUse           bool
	UnusedSince     int64
	Awaited         uint64
	Arrivals        []byte
	Lingers         bool
}

type bindingImage struct {
	Source, Destination uint64 // the numbers that identify the source exchange and the destination
	Key                 string
	Arguments           []byte
}

func (i *image) capture(v *saver) {
	i.Version, i.HashVersion, i.Hash = imageVersion(v.featureLevel), hashVersion(v.featureLevel), v.hash
	i.Index, i.Term, i.Clock = v.index, v.term, v.clock
	i.Cluster, i.Leader, i.Boots = v.cluster, v.leader, v.boots
	i.LastNumber, i.LastStamp, i.Cursor = v.lastNumber, v.lastStamp, [2]uint64{v.cursor.queue, v.cursor.sequence}
	for _, n := range v.counters.all() {
		i.Counters = append(i.Counters, *n)
	}
	for _, x := range v.vhosts {
		encoded := vhostImage{Number: x.number, Name: x.name,
			Limits: [2]uint64{x.limits[limitConnections], x.limits[limitQueues]}, Bytes: x.limits[limitBytes], Rate: x.limits[limitRate]}
		for _, exchange := range slices.Sorted(maps.Keys(x.delayedByExchange)) {
			encoded.Waiting = append(encoded.Waiting, waitingImage{Exchange: exchange, Messages: x.delayedByExchange[exchange]})
		}
		i.Vhosts = append(i.Vhosts, encoded)
	}
	for _, name := range slices.Sorted(maps.Keys(v.userLimits)) {
		limits := v.userLimits[name]
		i.Users = append(i.Users, userImage{Name: name, Limits: [2]uint64{limits[limitConnections], limits[limitChannels]}, Rate: limits[limitRate]})
	}
	i.captureTopology(v.stateView)
	i.Producers, i.v11.ProducerVhosts = v.producers.Images()
	i.Windows, i.Policies = v.windows.Images(), slices.Clone(v.policies)
	i.Policies.Sort()
	i.Uploads = slices.SortedFunc(slices.Values(v.uploads), func(a, b upload.Image) int {
		return cmp.Or(cmp.Compare(a.Term, b.Term), cmp.Compare(a.Session, b.Session), cmp.Compare(a.Number, b.Number))
	})
}

func (i *image) captureTopology(v *stateView) {
	i.Exchanges = make([]exchangeImage, 0, v.exchanges.Len())
	for e := range v.exchanges.All {
		i.Exchanges = append(i.Exchanges, exchangeImage{Number: e.number, Vhost: e.vhost.number, Name: e.name, Kind: e.kind,
			Durable: e.durable, AutoDelete: e.autoDelete, Internal: e.internal, Arguments: e.arguments})
	}
	slices.SortFunc(i.Exchanges, func(a, b exchangeImage) int { return cmp.Compare(a.Number, b.Number) })
	i.Queues = make([]queueImage, 0, len(v.queues))
	for _, x := range v.queues {
		q := x.fixed
		i.Queues = append(i.Queues, queueImage{Number: q.number, Vhost: q.vhost.number, Name: q.name, Durable: q.durable,
			Exclusive: q.exclusive, AutoDelete: q.autoDelete, Arguments: q.arguments,
			OwnerTerm: q.owner.Term, OwnerNumber: q.owner.Number,
			Mark: x.mark, Suspicion: x.redeliveryMark, HadConsumer: x.hadConsumer, InUse: x.inUse,
			UnusedSince: x.unusedSince, Awaited: x.pendingClaims, Arrivals: x.arrivals.Encode(), Lingers: x.draining})
	}
	i.Bindings = make([]bindingImage, 0, v.bindings.Len())
	for b := range v.bindings.All {
		i.Bindings = append(i.Bindings, bindingImage{Source: b.source.number,
			Destination: b.destination(), Key: b.key, Arguments: b.arguments})
	}
	slices.SortFunc(i.Bindings, func(a, b bindingImage) int {
		if c := cmp.Or(cmp.Compare(a.Source, b.Source), cmp.Compare(a.Destination, b.Destination)); c != 0 {
			return c // without reading the keys, which are scattered in memory
		}
		return cmp.Or(strings.Compare(a.Key, b.Key), bytes.Compare(a.Arguments, b.Arguments))
	})
}

func (i *image) renumber(by offsets) {
	i.LastNumber += by.object
	for n := range i.Vhosts {
		i.Vhosts[n].Number += by.object
	}
	for n := range i.Exchanges {
		i.Exchanges[n].Number += by.object
		i.Exchanges[n].Vhost += by.object
	}
	for n := range i.Queues {
		i.Queues[n].Number += by.object
		i.Queues[n].Vhost += by.object
	}
	for n := range i.Bindings {
		i.Bindings[n].Source += by.object
		i.Bindings[n].Destination += by.object
	}
	i.Policies.Renumber(by.object)
	i.Windows.Renumber(by.object)
}
