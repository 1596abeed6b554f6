package client_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/protocol/native"
)

// cutter loses one frame of a client, with the network connection, and refuses new connections
// until it is healed.
type cutter struct {
	mu   sync.Mutex
	lose native.Type // 0 for none
	down bool
	cut  chan struct{} // receives a value when the frame was lost

	hookType native.Type
	hook     func() // nil for none
}

// beforeNext calls hook once, before the next frame of type t is forwarded.
func (c *cutter) beforeNext(t native.Type, hook func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.hookType, c.hook = t, hook
}

func (c *cutter) runHook(t native.Type) {
	c.mu.Lock()
	hook := c.hook
	if hook == nil || t != c.hookType {
		c.mu.Unlock()
		return
	}
	c.hook = nil
	c.mu.Unlock()
	hook()
}

func (c *cutter) set(lose native.Type) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lose, c.down = lose, false
}

// loses reports whether the network is down, or goes down with a frame of type t.
func (c *cutter) loses(t native.Type) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.down && t == c.lose {
		c.down = true
		c.cut <- struct{}{}
	}
	return c.down
}

// wrap returns the client's end of a proxy for conn.
func (c *cutter) wrap(conn net.Conn) net.Conn {
	outer, inner := net.Pipe()
	forward := func(from, to net.Conn) {
		defer from.Close()
		defer to.Close()
		for frames := native.NewReader(from, native.DefaultFrameMax); ; {
			t, payload, err := frames.Next()
			if err != nil || c.loses(t) {
				return
			}
			c.runHook(t)
			header := binary.BigEndian.AppendUint64(nil, uint64(t)<<32|uint64(len(payload)))
			if _, err := to.Write(append(header, payload...)); err != nil {
				return
			}
		}
	}
	go forward(inner, conn)
	go forward(conn, inner)
	return outer
}

// A subject is something that requests change, as seen by a client whose network works. Its state
// is a list: the messages of a queue, or the value of a setting. It is nil if the subject is absent.
type subject struct {
	add    func(name, value string) error // creates the subject if needed, and appends or sets a value
	remove func(name string) error
	read   func(name string) []string
	queue  bool
	opaque bool // the broker cannot tell which of its messages are newer than a request
}

// repetition is a request with its effect on the model of a subject.
type repetition struct {
	subject
	send   func(conn *client.Connection, ch *client.Channel, name string) error
	effect effect
}

type effect int

const (
	deletes effect = iota
	empties
	sets // the value "9"
	appends
	appendsOrNot // is never resent
	keeps
	creates // an absent subject, empty or with the value "9"
)

// harmlessRepetitions are the frames that have no entry in repetitions.
var harmlessRepetitions = slices.Concat(
	// They read, or only affect their network connection.
	[]native.Type{native.TypeHello, native.TypeHeartbeat, native.TypeChannelOpen, native.TypeChannelClose, native.TypeQos,
		native.TypeConsume, native.TypeCancel, native.TypeList, native.TypeClusterStatus, native.TypePeek,
		native.TypeBodyPart, native.TypeUpdateSecret, native.TypeObserve, native.TypeGuard, native.TypeResume, native.TypeExpired},
	// They are resent only for deliveries that the next leader still has, or only the broker sends
	// them.
	[]native.Type{native.TypeAck, native.TypeNack, native.TypeDeliver, native.TypeRedirect, native.TypeReturn, native.TypeFlow})

// rowsOf returns the text of the rows that describe finds.
func rowsOf[T any](s *simulated, list func(context.Context, string) ([]T, error), name string, describe func(T) string) []string {
	rows, err := list(s.ctx, name)
	s.check(err)
	var found []string
	for _, row := range rows {
		found = append(found, describe(row))
	}
	return found
}

func repetitions(s *simulated) map[native.Type][]repetition {
	type (
		C = *client.Connection
		H = *client.Channel
	)
	ctx, nine := s.ctx, client.Message{Body: []byte("9")}
	dial := s.cluster.Net.Attach("other").Dial
	declare := func(ch H, name string) error {
		_, err := ch.DeclareQueue(ctx, client.Queue{Name: name, Durable: true})
		return err
	}
	// briefly declares on a connection that will not do so again after a failover.
	briefly := func(f func(H) error, options ...client.Option) error {
		conn, err := client.Dial(ctx, s.cluster.Addresses(), append(options, client.WithDialer(dial))...)
		s.check(err)
		ch, err := conn.Channel(ctx)
		s.check(err)
		return errors.Join(f(ch), conn.Close(ctx))
	}
	deleteQueue := func(_ C, ch H, n string) error { _, err := ch.DeleteQueue(ctx, n, false, false); return err }
	queue := subject{queue: true,
		add: func(n, v string) error {
			defer s.send(n, v)
			return briefly(func(ch H) error { return declare(ch, n) })
		},
		remove: func(n string) error { return deleteQueue(nil, s.ch, n) },
		read: func(n string) []string {
			if rowsOf(s, s.conn.Queues, n, func(r native.QueueRow) string { return r.Name }) == nil {
				return nil
			}
			return append([]string{}, s.bodies(n)...)
		}}
	// object is a subject without a value. It reads as the value that it was last created with.
	object := func(create, remove func(string) error, exists func(string) bool) subject {
		values := map[string]string{}
		return subject{
			add:    func(n, v string) error { values[n] = v; _ = remove(n); return create(n) },
			remove: func(n string) error { delete(values, n); return remove(n) },
			read: func(n string) []string {
				if !exists(n) {
					return nil
				}
				if values[n] == "" {
					return []string{"9"}
				}
				return []string{values[n]}
			}}
	}
	declareExchange := func(_ C, ch H, n string) error {
		return ch.DeclareExchange(ctx, client.Exchange{Name: n, Kind: "direct"})
	}
	exchange := object(func(n string) error { return briefly(func(ch H) error { return declareExchange(nil, ch, n) }) },
		func(n string) error { return s.ch.DeleteExchange(ctx, n, false) },
		func(n string) bool {
			return rowsOf(s, s.conn.Exchanges, n, func(r native.ExchangeRow) string { return r.Name }) != nil
		})
	bind := func(_ C, ch H, n string) error { return ch.Bind(ctx, "amq.direct", n, n, nil) }
	unbind := func(_ C, ch H, n string) error { return ch.Unbind(ctx, "amq.direct", n, n, nil) }
	binding := func(remove func(string) error) subject {
		return object(func(n string) error {
			return briefly(func(ch H) error { return errors.Join(declare(ch, n), bind(nil, ch, n)) })
		}, remove, func(n string) bool {
			return slices.Contains(rowsOf(s, s.conn.Bindings, n, func(r native.BindingRow) string { return r.Source }), "amq.direct")
		})
	}
	vhost := object(func(n string) error { return s.conn.PutVhost(ctx, n) }, func(n string) error { return s.conn.DeleteVhost(ctx, n) },
		func(n string) bool {
			return rowsOf(s, s.conn.Vhosts, n, func(r native.VhostRow) string { return r.Name }) != nil
		})
	// tenant is a vhost that reads as the messages that were confirmed in it.
	tenant := func(headers map[string]any) subject {
		sent := map[string][]string{}
		return subject{queue: true, opaque: headers != nil,
			add: func(n, v string) error {
				if vhost.read(n) == nil {
					sent[n] = nil
				}
				sent[n] = append(sent[n], v)
				return errors.Join(s.conn.PutVhost(ctx, n), briefly(func(ch H) error {
					s.check(declare(ch, n))
					_, err := ch.Publish(ctx, "", n, client.Message{Body: []byte(v), Headers: headers})
					return err
				}, client.WithVhost(n)))
			},
			remove: vhost.remove,
			read: func(n string) []string {
				if vhost.read(n) == nil {
					return nil
				}
				return sent[n]
			}}
	}
	deleteVhost := func(c C, _ H, n string) error { return c.DeleteVhost(ctx, n) }
	putPolicy := func(c C, n, v string) error {
		return c.PutPolicy(ctx, client.Policy{Name: n, Pattern: v, ApplyTo: "streams", Definition: map[string]any{"max-age": "1h"}})
	}
	putUser := func(c C, n, v string) error { return c.PutUser(ctx, client.User{Name: n, Tags: []string{v}}) }
	withUser := func(c C, n string) C {
		s.check(s.conn.PutUser(ctx, client.User{Name: n}))
		return c
	}
	putLimit := func(c C, n, v string) error {
		return c.PutLimit(ctx, client.Limit{User: n, Name: "max-channels", Value: int64(v[0] - '0')})
	}
	putPermission := func(c C, n, v string) error {
		return withUser(c, n).PutPermission(ctx, client.Permission{User: n, Read: v})
	}
	putTopic := func(c C, n, v string) error {
		return withUser(c, n).PutTopicPermission(ctx, client.TopicPermission{User: n, Exchange: "amq.topic", Read: v})
	}
	all := map[native.Type][]repetition{
		native.TypePurge: {{queue, func(_ C, ch H, n string) error { _, err := ch.Purge(ctx, n); return err }, empties}},
		native.TypeQueueDelete: {{queue, deleteQueue, deletes},
			// The connection must not declare its own queue again.
			{queue, func(c C, ch H, n string) error { return errors.Join(declare(ch, n), deleteQueue(c, ch, n)) }, deletes}},
		native.TypePublish: {{queue, func(_ C, ch H, n string) error { _, err := ch.Publish(ctx, "", n, nine); return err }, appends}},
		native.TypeTx: {{queue, func(_ C, ch H, n string) error {
			tx := ch.Tx()
			tx.Publish("", n, nine)
			_, err := tx.Commit(ctx)
			return err
		}, appendsOrNot}},
		native.TypeGet:            {{queue, func(_ C, ch H, n string) error { _, err := ch.Get(ctx, n, false); return err }, keeps}},
		native.TypeExchangeDelete: {{exchange, func(_ C, ch H, n string) error { return ch.DeleteExchange(ctx, n, false) }, deletes}},
		native.TypeUnbind:         {{binding(queue.remove), unbind, deletes}},
		native.TypeVhostPut:       {{vhost, func(c C, _ H, n string) error { return c.PutVhost(ctx, n) }, creates}},
		native.TypeVhostDelete: {{vhost, deleteVhost, deletes}, {tenant(nil), deleteVhost, deletes},
			{tenant(map[string]any{"x-delay": (24 * time.Hour).Milliseconds()}), deleteVhost, deletes}},
		native.TypeQueueDeclare:    {{queue, func(_ C, ch H, n string) error { return declare(ch, n) }, creates}},
		native.TypeExchangeDeclare: {{exchange, declareExchange, creates}},
		native.TypeBind:            {{binding(func(n string) error { return unbind(nil, s.ch, n) }), bind, creates}},
	}
	for _, target := range []uint8{native.MoveToNowhere, native.MoveToQueue} {
		all[native.TypeMove] = append(all[native.TypeMove], repetition{queue, func(c C, _ H, n string) error {
			_, err := c.Move(ctx, client.Move{Queue: n, Target: target, To: "q"}, nil)
			return err
		}, empties})
	}
	setting := func(putType, deleteType native.Type, put func(C, string, string) error, remove func(C, string) error,
		read func(string) []string) {
		x := subject{add: func(n, v string) error { return put(s.conn, n, v) }, read: read,
			remove: func(n string) error { return remove(s.conn, n) }}
		all[putType] = append(all[putType], repetition{x, func(c C, _ H, n string) error { return put(c, n, "9") }, sets})
		all[deleteType] = append(all[deleteType], repetition{x, func(c C, _ H, n string) error { return remove(c, n) }, deletes})
	}
	setting(native.TypePolicyPut, native.TypePolicyDelete, putPolicy, func(c C, n string) error { return c.DeletePolicy(ctx, false, n) },
		func(n string) []string {
			return rowsOf(s, s.conn.Policies, n, func(r native.PolicyRow) string { return r.Pattern })
		})
	setting(native.TypeLimitPut, native.TypeLimitPut, putLimit, func(c C, n string) error { return c.DeleteLimit(ctx, n, "max-channels") },
		func(n string) []string {
			return rowsOf(s, s.conn.Limits, n, func(r native.LimitRow) string { return fmt.Sprint(r.Value) })
		})
	setting(native.TypeUserPut, native.TypeUserDelete, putUser, func(c C, n string) error { return c.DeleteUser(ctx, n) },
		func(n string) []string {
			return rowsOf(s, s.conn.Users, n, func(r native.UserRow) string { return r.Tags[0] })
		})
	setting(native.TypePermissionPut, native.TypePermissionDelete, putPermission,
		func(c C, n string) error { return c.DeletePermission(ctx, "", n) },
		func(n string) []string {
			return rowsOf(s, s.conn.Permissions, n, func(r native.PermissionRow) string { return r.Read })
		})
	setting(native.TypeTopicPermissionPut, native.TypeTopicPermissionDelete, putTopic,
		func(c C, n string) error { return c.DeleteTopicPermission(ctx, "", n, "") },
		func(n string) []string {
			return rowsOf(s, s.conn.TopicPermissions, n, func(r native.TopicPermissionRow) string { return r.Read })
		})
	return all
}

// apply returns the state of a subject after a request that may affect the values in old.
func (r repetition) apply(state, old []string) []string {
	switch r.effect {
	case deletes:
		return nil
	case empties:
		return slices.DeleteFunc(slices.Clone(state), func(v string) bool { return slices.Contains(old, v) })
	case sets:
		return []string{"9"}
	case appends, appendsOrNot:
		return append(slices.Clone(state), "9")
	case creates:
		if state == nil && r.queue {
			return []string{}
		} else if state == nil {
			return []string{"9"}
		}
	}
	return state
}

// interference is what another client does between a request and its repetition.
type interference int

const (
	nothing interference = iota
	adding
	replacing
	removing // only for requests that create
)

func (s *simulated) dialThroughCutter(name string) (*cutter, *client.Connection, *client.Channel) {
	network := &cutter{cut: make(chan struct{}, 1)}
	dial := s.cluster.Net.Attach(name).Dial
	conn, err := client.Dial(s.ctx, s.cluster.Addresses(), client.WithDialer(func(ctx context.Context, addr string) (net.Conn, error) {
		c, err := dial(ctx, addr)
		if err != nil {
			return nil, err
		}
		return network.wrap(c), nil
	}))
	s.check(err)
	ch, err := conn.Channel(s.ctx)
	s.check(err)
	return network, conn, ch
}

// interrupt runs a request whose frame of type lose gets lost, and compares the result with a model.
func (s *simulated) interrupt(r repetition, name string, lose native.Type, between interference, failover, guarded bool) {
	network, conn, ch := s.dialThroughCutter(name)
	defer conn.Close(s.ctx)
	s.check(r.add(name, "1"))
	old := []string{"1"}
	network.set(lose)
	result := make(chan error, 1)
	go func() { result <- r.send(conn, ch, name) }()
	<-network.cut

	model := old
	if lose.IsResponse() {
		model = r.apply(model, old)
	}
	if between >= replacing && model != nil {
		s.check(r.remove(name))
		model = nil
	}
	if between == adding || between == replacing {
		s.check(r.add(name, "2"))
		if !r.queue {
			model = nil
		}
		model = append(slices.Clone(model), "2")
	}
	if failover {
		leader := s.cluster.Leader()
		s.check(s.cluster.Stop(leader))
		s.check(s.cluster.Start(leader))
	}
	network.set(0)
	err := <-result

	overwrites := (between != nothing || r.opaque) && (r.effect == deletes || r.effect == sets)
	resent := r.effect != appendsOrNot && (guarded || r.effect == appends || r.effect >= keeps)
	// A declaration has no guard, because each reconnection repeats it anyway.
	again := r.effect == creates && (!guarded || lose != native.TypeVhostPut.Response())
	if resent && !lose.IsResponse() && !overwrites || again {
		model = r.apply(model, old)
	}
	switch unknown := errors.Is(err, client.ErrOutcomeUnknown); {
	case !resent && unknown, resent && err == nil && (!overwrites || lose.IsResponse()):
	case resent && overwrites && !lose.IsResponse() && (unknown || err == nil && (between == replacing || !r.queue)):
	default:
		s.Errorf("%s: lost %s, interference %d: got the error %v", name, lose, between, err)
	}
	if got := r.read(name); !slices.Equal(got, model) || (got == nil) != (model == nil) {
		s.Errorf("%s: lost %s, interference %d: got %#v, want %#v", name, lose, between, got, model)
	}
}

func TestRepeatedRequestsAffectOnlyWhatTheFirstCould(t *testing.T) {
	for seed, level := range []uint16{native.GuardLevel, native.GuardLevel - 1} {
		configure := func(c *server.Config) { c.Cluster.MaxFeatureLevel = &level }
		simulateWith(t, configure, time.Hour, func(s *simulated) {
			random, all, n := rand.New(rand.NewPCG(uint64(seed), 42)), repetitions(s), 0
			for typ := native.Type(1); !strings.HasPrefix(typ.String(), "frame type"); typ++ {
				if all[typ] == nil && !slices.Contains(harmlessRepetitions, typ) {
					s.Errorf("%s has no entry in repetitions", typ)
				}
				for _, r := range all[typ] {
					for _, lose := range []native.Type{typ, typ.Response()} {
						for between := range removing + 1 {
							if between == removing && r.effect != creates {
								continue
							}
							if guarded := level >= native.GuardLevel; guarded || random.IntN(3) == 0 {
								n++
								s.interrupt(r, fmt.Sprintf("case-%03d", n), lose, between, guarded && random.IntN(8) == 0, guarded)
							}
						}
					}
				}
			}
		})
	}
}

func TestRepeatedPurgeReportsItsFirstCount(t *testing.T) {
	simulate(t, func(s *simulated) {
		network, conn, ch := s.dialThroughCutter("cut")
		defer conn.Close(s.ctx)
		s.send("q", "a", "b", "c")
		network.set(native.TypePurge.Response())
		go func() {
			<-network.cut
			network.set(0)
		}()
		if n, err := ch.Purge(s.ctx, "q"); n != 3 || err != nil {
			s.Errorf("got %d, %v; want 3", n, err)
		}
	})
}

func TestRepeatedPurgeKeepsNewerScheduledMessages(t *testing.T) {
	simulate(t, func(s *simulated) {
		network, conn, ch := s.dialThroughCutter("cut")
		defer conn.Close(s.ctx)
		s.send("q", "a")
		s.check(s.conn.PutPolicy(s.ctx, client.Policy{Name: "due", Pattern: "q", Definition: map[string]any{"deliver-at-header": "eta"}}))
		network.set(native.TypePurge)
		purged := make(chan error, 1)
		go func() {
			_, err := ch.Purge(s.ctx, "q")
			purged <- err
		}()
		<-network.cut
		_, err := s.ch.Publish(s.ctx, "", "q", client.Message{Headers: map[string]any{"eta": time.Now().Add(time.Hour).UnixMilli()}})
		s.check(err)
		network.set(0)
		if err := <-purged; !errors.Is(err, client.ErrOutcomeUnknown) {
			s.Errorf("got %v, want ErrOutcomeUnknown", err)
		}
		if n, err := ch.Purge(s.ctx, "q"); n != 2 || err != nil {
			s.Errorf("a new purge removed %d messages, want 2: %v", n, err)
		}
	})
}

func TestRepeatedMoveReportsThatItsCountIsIncomplete(t *testing.T) {
	simulate(t, func(s *simulated) {
		network, conn, _ := s.dialThroughCutter("cut")
		defer conn.Close(s.ctx)
		s.declare("other", nil)
		s.send("q", "a", "b", "c")
		network.set(native.TypeMove.Response())
		go func() {
			<-network.cut
			network.set(0)
		}()
		if got, err := conn.Move(s.ctx, client.Move{Queue: "q", To: "other"}, nil); !got.Incomplete || err != nil {
			s.Errorf("got %+v, %v; want an incomplete count", got, err)
		}
		s.expectReady("other", "a", "b", "c")
	})
}
