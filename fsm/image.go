package fsm

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/warrenmq/warren/fsm/internal/base/cowlist"
	"github.com/warrenmq/warren/fsm/internal/base/pieces"
	"github.com/warrenmq/warren/fsm/internal/base/scale"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/tables/access"
	"github.com/warrenmq/warren/fsm/internal/tables/clients"
	"github.com/warrenmq/warren/fsm/internal/tables/dedup"
	"github.com/warrenmq/warren/fsm/internal/tables/hold"
	"github.com/warrenmq/warren/fsm/internal/tables/marks"
	"github.com/warrenmq/warren/fsm/internal/tables/mqttsession"
	"github.com/warrenmq/warren/fsm/internal/tables/policy"
	"github.com/warrenmq/warren/fsm/internal/tables/producer"
	"github.com/warrenmq/warren/fsm/internal/tables/upload"
)

// image is the state without its messages, as encoded in a snapshot. The encoded fields of the
// structs in this file must never change: see image_versions.go.
type image struct {
	Version     uint16
	HashVersion uint16
	Hash        uint64 // hash of the whole state, including messages
	Index, Term uint64
	Clock       int64
	Cluster     string
	Leader      string
	Boots       []bootImage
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

	// The sections, each encoded as a separate array; see eachSection. A section with several
	// subjects is named for its version.
	v3            sectionV3
	accounts      access.Image
	v5            sectionV5
	restore       restoreSection
	sessions      sessionsSection
	streams       streamsSection
	keptPolicies  keptPoliciesSection
	v11           sectionV11
	annotated     annotationsSection
	mqtt          mqttSection
	federation    federationSection
	v17           sectionV17
	mqttQueues    mqttQueuesSection
	linkHold      linkHoldSection
	nativeClients clients.Image
	holds         hold.Image
	earlierTTLs   []msgstore.EarlierTTLImage
	workQueues    workQueuesSection
	scale         scale.Factor
	v30           sectionV30
}

type bootImage struct {
	Server string
	Boot   [16]byte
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

// stateView is a point-in-time view of the state without its messages. Any goroutine may read it
// without a lock.
type stateView struct {
	image                 // global fields, vhosts and uploads
	queues    []queueView // in ascending order of number
	exchanges cowlist.View[exchange]
	bindings  cowlist.View[binding]
	tablesView
}

// view captures the state, sharing immutable objects and copying mutable ones such as queues. The
// caller must hold Machine.mu.
func (s *state) view() *stateView {
	v := s.viewWithoutQueues()
	v.queues = make([]queueView, 0, len(s.queues))
	for e := s.byNumber.Front(); e != nil; e = e.Next() {
		v.queues = append(v.queues, e.Value.(*queue).view())
	}
	return v
}

func (s *state) viewWithoutQueues() *stateView {
	v := &stateView{exchanges: s.exchanges.View(), bindings: s.bindings.View()}
	v.image = image{Version: featureLevels[s.featureLevel].imageVersion, HashVersion: s.hashVersion(),
		Hash: s.hash(), Index: s.index, Term: s.term, Clock: s.clock,
		Cluster: s.cluster, Leader: s.leader, LastNumber: s.lastNumber, LastStamp: s.producers.LastStamp,
		Cursor: [2]uint64{s.cursor.queue, s.cursor.sequence}}
	i := &v.image
	i.v3 = sectionV3{FeatureLevel: s.featureLevel, StrategyExempt: s.strategyExempt}
	i.v5, i.restore, i.streams = s.sectionV5(), s.restoreSection(), s.streamsSection()
	i.v11.Matches = s.matchesImages()
	i.v11.Limits = s.limitImages()
	i.v17.RealTime = s.realTime
	i.holds.Recovery = s.recovery
	for _, n := range s.counters.all() {
		i.Counters = append(i.Counters, *n)
	}
	for _, b := range s.boots {
		i.Boots = append(i.Boots, bootImage{Server: b.Server, Boot: b.Boot})
	}
	for _, v := range s.vhosts {
		encoded := vhostImage{Number: v.number, Name: v.name,
			Limits: [2]uint64{v.limits[limitConnections], v.limits[limitQueues]}, Bytes: v.limits[limitBytes], Rate: v.limits[limitRate]}
		for _, exchange := range slices.Sorted(maps.Keys(v.delayedByExchange)) {
			encoded.Waiting = append(encoded.Waiting, waitingImage{Exchange: exchange, Messages: v.delayedByExchange[exchange]})
		}
		i.Vhosts = append(i.Vhosts, encoded)
	}
	for name, limits := range s.userLimits {
		i.Users = append(i.Users, userImage{Name: name, Limits: [2]uint64{limits[limitConnections], limits[limitChannels]}, Rate: limits[limitRate]})
	}
	v.tablesView = s.tables.view(i)
	return v
}

// pieces returns the snapshot encoding of the view, without copying uploads and large arguments.
func (v *stateView) pieces() [][]byte { return v.complete().pieces() }

// complete returns the image of everything in the view.
func (v *stateView) complete() *image {
	i := v.image
	v.tablesView.addTo(&i)
	i.Exchanges = make([]exchangeImage, 0, v.exchanges.Len())
	for e := range v.exchanges.All {
		i.Exchanges = append(i.Exchanges, exchangeImage{Number: e.number, Vhost: e.vhost.number, Name: e.name, Kind: e.kind,
			Durable: e.durable, AutoDelete: e.autoDelete, Internal: e.internal, Arguments: e.arguments})
	}
	i.sortCursors()
	i.Users = slices.SortedFunc(slices.Values(i.Users), func(a, b userImage) int { return strings.Compare(a.Name, b.Name) })
	i.Queues = make([]queueImage, len(v.queues))
	for n := range v.queues {
		i.Queues[n] = v.queues[n].image()
		if record := v.queues[n].mqtt; record != nil {
			i.mqttQueues.Queues = append(i.mqttQueues.Queues, *record)
		}
		if h := v.queues[n].hold; h != nil {
			i.holds.Queues = append(i.holds.Queues, *h)
		}
		if l := v.queues[n].earlierTTLs; l != nil {
			i.earlierTTLs = append(i.earlierTTLs, msgstore.EarlierTTLImage{Queue: i.Queues[n].Number, TTLs: l})
		}
		if upto := v.queues[n].uncountedUpto; upto != 0 {
			i.v30.Uncounted = append(i.v30.Uncounted, uncountedImage{Queue: i.Queues[n].Number, Upto: upto})
		}
		if v.queues[n].paused {
			i.workQueues.Paused = append(i.workQueues.Paused, i.Queues[n].Number)
		}
		if set := v.queues[n].marks; set != nil {
			i.v17.Marks = append(i.v17.Marks, set.Image(i.Queues[n].Number))
		}
	}
	i.Bindings = make([]bindingImage, 0, v.bindings.Len())
	for b := range v.bindings.All {
		i.Bindings = append(i.Bindings, bindingImage{Source: b.source.number,
			Destination: b.destination(), Key: b.key, Arguments: b.arguments})
	}
	return &i
}

// sort puts the image into the order in which it is encoded.
func (i *image) sort() {
	slices.SortFunc(i.Vhosts, func(a, b vhostImage) int { return cmp.Compare(a.Number, b.Number) })
	i.Policies.Sort()
	slices.SortFunc(i.Exchanges, func(a, b exchangeImage) int { return cmp.Compare(a.Number, b.Number) })
	slices.SortFunc(i.Queues, func(a, b queueImage) int { return cmp.Compare(a.Number, b.Number) })
	slices.SortFunc(i.Bindings, func(a, b bindingImage) int {
		if c := cmp.Or(cmp.Compare(a.Source, b.Source), cmp.Compare(a.Destination, b.Destination)); c != 0 {
			return c // without reading the keys, which are scattered in memory
		}
		return cmp.Or(strings.Compare(a.Key, b.Key), bytes.Compare(a.Arguments, b.Arguments))
	})
	slices.SortFunc(i.v17.Marks, func(a, b marks.Image) int { return cmp.Compare(a.Queue, b.Queue) })
	slices.Sort(i.workQueues.Paused)
	slices.SortFunc(i.v30.Uncounted, func(a, b uncountedImage) int { return cmp.Compare(a.Queue, b.Queue) })
	slices.SortFunc(i.Uploads, func(a, b upload.Image) int {
		return cmp.Or(cmp.Compare(a.Term, b.Term), cmp.Compare(a.Session, b.Session), cmp.Compare(a.Number, b.Number))
	})
	slices.SortFunc(i.sessions.Records, func(a, b sessionImage) int { return compareSessions(a.session(), b.session()) })
}

// pieces sorts and encodes the image. Equal states have equal encodings.
func (i *image) pieces() [][]byte {
	i.sort()
	b := i.newWriter()
	for _, u := range i.Uploads {
		b.Share(u.Parts...)
	}
	b.Share(i.restore.Parts...)
	b.Share(i.restore.Image)
	if err := i.eachSection(i.Version, newImageEncoder(b).Encode); err != nil {
		panic(fmt.Sprintf("encode state: %v", err)) // encoding plain values to memory cannot fail
	}
	return b.Finish()
}

// Queues and bindings can number in the hundreds of thousands, so their images avoid copying and
// reflection.

// queueView is a queue at one point in time. Only the mutable fields are copied while Apply waits.
type queueView struct {
	fixed                               *queue // only the fields that fixedDigest covers may be read
	mark, redeliveryMark, pendingClaims uint64
	uncountedUpto                       uint64
	unusedSince                         int64
	hadConsumer, inUse, draining        bool
	paused                              bool
	arrivals                            msgstore.Arrivals
	marks                               *marks.Set
	mqtt                                *mqttsession.Queue
	hold                                *hold.Queue
	earlierTTLs                         msgstore.EarlierTTLs
}

func (q *queue) view() queueView {
	return queueView{fixed: q, mark: q.mark, redeliveryMark: q.redeliveryMark, pendingClaims: q.pendingClaims,
		unusedSince: q.unusedSince, hadConsumer: q.hadConsumer, inUse: q.inUse, draining: q.draining,
		arrivals: q.messages.Arrivals(), marks: q.marks, mqtt: q.mqtt.Clone(), hold: q.hold,
		earlierTTLs: q.messages.EarlierTTLs(), paused: q.paused, uncountedUpto: q.uncountedUpto}
}

func (v *queueView) image() queueImage {
	q := v.fixed
	return queueImage{Number: q.number, Vhost: q.vhost.number, Name: q.name, Durable: q.durable,
		Exclusive: q.exclusive, AutoDelete: q.autoDelete, Arguments: q.arguments,
		OwnerTerm: q.owner.Term, OwnerNumber: q.owner.Number,
		Mark: v.mark, Suspicion: v.redeliveryMark, HadConsumer: v.hadConsumer, InUse: v.inUse,
		UnusedSince: v.unusedSince, Awaited: v.pendingClaims, Arrivals: v.arrivals.Encode(), Lingers: v.draining}
}

// queueImages and bindingImages encode to the same bytes as plain slices, without reflection.
type (
	queueImages   []queueImage
	bindingImages []bindingImage
)

// Typical encoded sizes without names, keys and arguments, in bytes.
const (
	exchangeImageBytes   = 32
	queueImageBytes      = 48
	bindingImageBytes    = 16
	annotationImageBytes = 16
)

// EncodeMsgpack implements msgpack.CustomEncoder.
func (all queueImages) EncodeMsgpack(e *msgpack.Encoder) error {
	return encodeEach(e, all, func(q *queueImage) error {
		return errors.Join(e.EncodeArrayLen(17), e.EncodeUint(q.Number), e.EncodeUint(q.Vhost), e.EncodeString(q.Name),
			e.EncodeBool(q.Durable), e.EncodeBool(q.Exclusive), e.EncodeBool(q.AutoDelete), e.EncodeBytes(q.Arguments),
			e.EncodeUint(q.OwnerTerm), e.EncodeUint(q.OwnerNumber), e.EncodeUint(q.Mark), e.EncodeUint(q.Suspicion),
			e.EncodeBool(q.HadConsumer), e.EncodeBool(q.InUse), e.EncodeInt(q.UnusedSince), e.EncodeUint(q.Awaited),
			e.EncodeBytes(q.Arrivals), e.EncodeBool(q.Lingers))
	})
}

// EncodeMsgpack implements msgpack.CustomEncoder.
func (all bindingImages) EncodeMsgpack(e *msgpack.Encoder) error {
	return encodeEach(e, all, func(b *bindingImage) error {
		return errors.Join(e.EncodeArrayLen(4), e.EncodeUint(b.Source), e.EncodeUint(b.Destination),
			e.EncodeString(b.Key), e.EncodeBytes(b.Arguments))
	})
}

func encodeEach[T any](e *msgpack.Encoder, all []T, encode func(*T) error) error {
	if all == nil {
		return e.EncodeNil()
	}
	err := e.EncodeArrayLen(len(all))
	for i := 0; i < len(all) && err == nil; i++ {
		err = encode(&all[i])
	}
	return err
}

// newWriter returns a writer that refers to the large arguments of the image's exchanges, queues and
// bindings and to its large annotations, and has capacity for the rest of them.
func (i *image) newWriter() *pieces.Writer {
	w, n := pieces.NewWriter(), 0
	add := func(bytes int, arguments []byte) {
		w.Share(arguments)
		n += bytes + pieces.Copied(arguments)
	}
	for at := range i.Exchanges {
		add(exchangeImageBytes+len(i.Exchanges[at].Name), i.Exchanges[at].Arguments)
	}
	for at := range i.Queues {
		q := &i.Queues[at]
		add(queueImageBytes+len(q.Name)+len(q.Arrivals), q.Arguments)
	}
	for at := range i.Bindings {
		add(bindingImageBytes+len(i.Bindings[at].Key), i.Bindings[at].Arguments)
	}
	for at := range i.annotated.Annotations {
		add(annotationImageBytes, i.annotated.Annotations[at].Fields)
	}
	for _, m := range i.mqtt.Sessions {
		add(queueImageBytes+len(m.Client)+len(m.Will.Topic)+len(m.Will.Properties)+bindingImageBytes*len(m.Subscriptions), m.Will.Body)
	}
	for _, m := range i.mqtt.Retained {
		add(queueImageBytes+len(m.Topic)+len(m.Properties), m.Body)
	}
	w.Grow(n)
	return w
}
