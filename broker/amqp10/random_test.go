package amqp10_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/test/testenv"
	wire "github.com/warrenmq/warren/protocol/amqp10"
)

func pick[T any](r *rand.Rand, list ...T) T { return list[r.IntN(len(list))] }

// modelLink is a receiver whose counts are relative to its initial delivery count.
type modelLink struct {
	*link
	seen, granted uint32 // the count and the end of the credit in the last flow
	ceiling       uint32 // the highest end of the credit since the last echo
	counted       uint32 // deliveries and drained credit
	held          []*message
}

// creditModel predicts what links on one queue may and must receive.
type creditModel struct {
	*cluster
	random    *rand.Rand
	conn      *client
	links     []*modelLink
	available map[string]bool // bodies that are neither accepted nor held
}

func (l *modelLink) position() uint32 { return l.count - l.reply.InitialDeliveryCount.N }

func (l *modelLink) sendFlow(seen, credit uint32, drain, echo bool) {
	l.seen, l.granted, l.ceiling = seen, seen+credit, max(l.ceiling, seen+credit)
	l.flow(wire.Flow{Handle: some(l.handle), DeliveryCount: some(l.reply.InitialDeliveryCount.N + seen),
		LinkCredit: some(credit), Drain: drain, Echo: echo})
}

func (m *creditModel) collect() {
	for _, l := range m.links {
		for _, d := range l.inbox {
			m.equal(m.available[d.String()], true, "for the availability of ", d)
			delete(m.available, d.String())
			l.counted++
		}
		l.held, l.inbox = append(l.held, l.inbox...), nil
		if l.position() > l.ceiling || l.detached != "" {
			m.Fatalf("a link is at %d of %d; detached: %q", l.position(), l.ceiling, l.detached)
		}
	}
}

// await opens the windows in small steps until done returns true.
func (m *creditModel) await(what string, done func() bool) {
	for start := time.Now(); !m.conn.process(2*time.Millisecond, func() bool { m.collect(); return done() }); {
		if time.Since(start) > 20*time.Second || m.conn.closed != "" {
			m.Fatalf("no %s; closed: %q", what, m.conn.closed)
		}
		for _, s := range m.conn.sessions {
			if s.nextIn == s.windowEnd {
				s.widen(1 + m.random.Uint32N(6))
			}
		}
	}
}

func (m *creditModel) step(l *modelLink) {
	switch r := m.random; r.IntN(12) {
	case 0, 1, 2:
		l.sendFlow(pick(r, l.position(), l.position(), l.seen), r.Uint32N(8), false, false)
	case 3, 4:
		flows, drain := l.flows, r.IntN(2) == 0
		l.sendFlow(l.position(), r.Uint32N(5), drain, !drain)
		m.await("flow", func() bool { return l.flows > flows })
		if l.ceiling = max(l.granted, l.counted); drain {
			l.counted = l.ceiling
		}
		m.equal([]uint32{l.position(), l.limit - l.count}, []uint32{l.counted, l.ceiling - l.counted}, "as count and credit")
	case 5, 6, 7:
		n := r.IntN(len(l.held) + 1)
		for _, d := range l.held[:n] {
			state := accepted
			if r.IntN(3) == 0 {
				state, m.available[d.String()] = pick(r, released, modified(false, "x-k", "v")), true
			}
			l.settle(d, state)
		}
		l.held = l.held[n:]
	case 8:
		m.equal(l.detach(), clean)
		for _, d := range l.held {
			m.available[d.String()] = true
		}
		*l = modelLink{link: l.receiver("q")}
	case 9:
		m.await("use of the credit", func() bool {
			return len(m.available) == 0 || !slices.ContainsFunc(m.links, func(l *modelLink) bool { return l.counted < l.granted })
		})
	default:
		l.widen(r.Uint32N(4))
		l.pass(time.Duration(r.IntN(3000)) * time.Microsecond)
	}
	m.collect()
}

func FuzzCreditModel(f *testing.F) {
	for seed := range testenv.Scaled[uint64](3, 6) {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, seed uint64) {
		run(t, func(c *cluster, s *session) {
			r, sender := rand.New(rand.NewPCG(seed, 0)), s.sender("q")
			m := creditModel{cluster: c, random: r, conn: c.login(root, wire.Open{MaxFrameSize: some(512)}), available: map[string]bool{}}
			for window := range uint32(2) {
				s := m.conn.beginWith(window)
				m.links = append(m.links, &modelLink{link: s.receiver("q")}, &modelLink{link: s.receiver("q")})
			}
			for i := range 600 {
				if body := fmt.Sprint(i, ".", large(pick(r, 0, r.IntN(1500)))); r.Uint64N(3) <= seed%3 {
					sender.post(body)
					m.available[body] = true
				}
				m.step(pick(r, m.links...))
				if i%200 == 100 {
					c.changeLeader()
				}
			}
			for _, l := range m.links {
				for _, d := range l.held {
					l.settle(d, accepted)
				}
			}
			c.equal([]any{s.close(), m.conn.close(), c.ready("q")}, []any{clean, clean, len(m.available)})
		})
	})
}

// randomClient sends mostly plausible frames without waiting for answers. It never removes a message
// from q.
type randomClient struct {
	*session
	random    *rand.Rand
	requested map[uint32]wire.Attach
}

func (s *randomClient) step() {
	r := s.random
	rarely := func() bool { return r.IntN(8) == 0 }
	handle, tx := r.Uint32N(6), transaction{id: wire.Binary.Text(fmt.Sprint(1 + r.IntN(3)))}
	a, attached := s.requested[handle]
	if s.links[handle] == nil {
		s.links[handle] = &link{session: s.session, handle: handle}
	}
	switch l, n := s.links[handle], r.IntN(200); {
	case n == 0 || s.ended != "":
		s.end()
		s.windowEnd = r.Uint32N(9)
		put(s.session, &wire.Begin{IncomingWindow: s.windowEnd})
		s.until("begin", func() bool { return s.begun })
		clear(s.requested)
	case attached == (n == 1):
		q := from(wire.Source{Address: text("q")})
		a = pick(r, q, q, coordinator, coordinator, to("sink"), to(""), to("none"), to("/management"), from(wire.Source{Dynamic: true}),
			from(wire.Source{Address: text("/management")}), settled(from(wire.Source{Address: text("sink")})))
		a.Handle, s.requested[handle] = handle, a
		put(s.session, &a)
		if !rarely() {
			s.pass(20 * time.Millisecond)
		}
	case n < 15:
		put(s.session, &wire.Detach{Handle: handle, Closed: !rarely()})
		delete(s.requested, handle)
	case n < 30:
		s.widen(r.Uint32N(9))
		s.pass(time.Duration(r.IntN(5000)) * time.Microsecond)
	case n < 60:
		state, first := pick(r, nil, released, modified(false, "x-k", large(r.IntN(5000))), declare), r.Uint32N(12)-3
		put(s.session, &wire.Disposition{Receiver: !rarely(), First: first, Last: some(first + r.Uint32N(5) - 1),
			Settled: r.IntN(2) == 0, State: pick(r, state, tx.state(state))})
	case a.Receiver || n < 65:
		s.flow(wire.Flow{Handle: some(handle), DeliveryCount: pick(r, some(l.count), some(l.count), some(r.Uint32()), wire.Optional{}),
			LinkCredit: pick(r, some(r.Uint32N(5)), some(r.Uint32()), wire.Optional{}), Drain: rarely(), Echo: rarely()})
	case a.Target.Descriptor() == wire.TypeCoordinator && !rarely():
		l.post(pick(r, declare, tx.discharge(rarely())))
	default:
		t := wire.Transfer{Settled: rarely(), More: rarely(), Aborted: rarely(), State: pick(r, nil, tx.state(nil))}
		l.transfer(t, pick[any](r, large(r.IntN(30_000)), addressed("sink"), yes))
		if t.More && !rarely() {
			put(s.session, &wire.Transfer{Handle: handle, Aborted: rarely()})
		}
	}
}

func FuzzFrameSequences(f *testing.F) {
	for seed := range testenv.Scaled[uint64](1, 4) {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, seed uint64) {
		run(t, func(c *cluster, s *session) {
			r := rand.New(rand.NewPCG(seed, 0))
			c.declare("sink", table{"x-max-length": 5})
			s.fill("q", strings.Repeat("m "+large(20_000)+" ", 5))
			for range 12 {
				s := randomClient{c.login(root, wire.Open{MaxFrameSize: some(8192)}).beginWith(5), r, map[uint32]wire.Attach{}}
				for i := range 300 {
					s.step()
					if i == 150 {
						pick(r, func() {}, c.changeLeader, func() { c.setAlarm(true) })()
					}
				}
				c.setAlarm(false)
				if r.IntN(3) > 0 { // the session holds nothing without its links
					for handle := range s.requested {
						put(s.session, &wire.Detach{Handle: handle})
					}
					c.Await("the requeues", func() bool { return c.ready("q") == 10 })
					s.end()
					c.equal(s.close(), clean)
				}
				c.disconnect()
				c.equal([]any{c.ready("q"), c.node.Machine().Totals().Queues}, "[10 2]")
			}
		})
	})
}
