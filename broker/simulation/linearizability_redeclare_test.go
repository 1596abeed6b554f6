package simulation

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/test/testenv"
	"github.com/warrenmq/warren/fsm"
)

// presenceModel is the sequential model of an object or a permission that exists at first. It is
// declared ('d'), deleted ('x') and looked up ('c'). Only a declaration's outcome may be unknown.
var presenceModel = porcupine.Model{
	Init: func() any { return true },
	Step: func(exists, in, out any) (bool, any) {
		if kind := in.(operation).kind; kind != 'c' {
			return true, kind == 'd'
		}
		return exists != out.(outcome).missing, exists
	},
}

// declarable is an object or a permission, with the history of its operations.
type declarable struct {
	name            string
	declare, remove func(*broker.Session) error
	exists          func(*fsm.Machine) bool // nil for the permission

	mu      sync.Mutex
	history []porcupine.Operation
}

func (d *declarable) record(kind byte, called time.Time, out outcome) {
	o := porcupine.Operation{Input: operation{kind: kind}, Output: out,
		Call: called.UnixNano(), Return: time.Now().UnixNano()}
	if out.unknown {
		o.Return = math.MaxInt64
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.history = append(d.history, o)
}

// declarables returns the permission of the user "app", and then the objects that it declares.
func declarables(ctx context.Context) []*declarable {
	errorOf := func(_ any, err error) error { return err }
	found := func(_ any, ok bool) bool { return ok }
	permit := func(pattern string) func(*broker.Session) error {
		p := fsm.PermissionInfo{Vhost: "/", User: "app", Configure: pattern, Write: pattern, Read: pattern}
		return func(s *broker.Session) error { return errorOf(s.PutPermission(ctx, p)) }
	}
	b := broker.Binding{Kind: fsm.ToExchange, Source: "amq.direct", Destination: "amq.topic"}
	unbind := fsm.DeleteBinding{Vhost: 1, Kind: b.Kind, Source: b.Source, Destination: b.Destination}
	e := broker.Exchange{Name: "e", Kind: "direct"}
	return []*declarable{
		{name: "permission", declare: permit(".*"), remove: permit("^$")},
		{name: "exchange",
			declare: func(s *broker.Session) error { return s.DeclareExchange(ctx, e) },
			remove:  func(s *broker.Session) error { return s.DeleteExchange(ctx, "e", false) },
			exists:  func(m *fsm.Machine) bool { return found(m.Exchange(1, "e")) }},
		{name: "queue",
			declare: func(s *broker.Session) error { return errorOf(s.DeclareQueue(ctx, broker.Queue{Name: "q"})) },
			remove:  func(s *broker.Session) error { return errorOf(s.DeleteQueue(ctx, "q", false, false)) },
			exists:  func(m *fsm.Machine) bool { return found(m.Queue(1, "q")) }},
		{name: "binding",
			declare: func(s *broker.Session) error { return s.Bind(ctx, b) },
			remove:  func(s *broker.Session) error { return s.Unbind(ctx, b) },
			exists:  func(m *fsm.Machine) bool { return m.BindingVersion(unbind) != 0 }},
	}
}

// Clients redeclare objects while an administrator deletes them and revokes the clients' permission:
// first on the same leader, and then on its successor while the clients stay with the deposed one. A
// declaration that succeeds must have been permitted, and must leave its object in existence.
func TestRedeclarationsAreLinearizable(t *testing.T) {
	for seed := *first; seed < *first+uint64(cmp.Or(*seeds, testenv.Scaled(1, 4))); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			withCluster(t, func(*Cluster) {}, func(t *testing.T, c *Cluster) {
				r := rand.New(rand.NewPCG(seed, 6))
				for range 100 { // the old leader may step down before its successor serves
					all := declarables(t.Context())
					overlapped := raceRedeclarations(t, c, r, all)
					for _, d := range all {
						if !porcupine.CheckOperations(presenceModel, d.history) {
							t.Errorf("violations:\nthe history of the %s is not linearizable\n%s", d.name, describe(d.history))
						}
					}
					if overlapped {
						return
					}
				}
				t.Error("two leaders never served at once")
			})
		})
	}
}

// raceRedeclarations records one change of leader. It reports whether the old leader still served
// well after the new one had removed everything.
func raceRedeclarations(t *testing.T, c *Cluster, r *rand.Rand, all []*declarable) (overlapped bool) {
	if !await(time.Minute, func() bool {
		return c.serving() && c.atLevel(fsm.MaxFeatureLevel()) && c.Server(c.Leader()).Node().LeaseValid()
	}) {
		t.Fatal("no leader serves")
	}
	old := c.Leader()
	deposed := c.Server(old).Broker()
	admin, err := deposed.Operate(broker.Client{}, "/")
	noError(t, err)
	defer admin.Close()
	_, err = admin.PutUser(t.Context(), broker.UserChange{Name: "app", Hash: importedHash("secret")})
	noError(t, err)
	for _, d := range all {
		noError(t, d.declare(admin))
	}
	id, refusal := deposed.Authenticate(t.Context(), auth.Login{User: "app", Secret: "secret", Peer: "127.0.0.1:1"})
	if refusal != nil {
		t.Fatal(refusal)
	}
	var clients sync.WaitGroup
	defer clients.Wait()
	running, stop := context.WithCancel(t.Context())
	defer stop()
	for _, d := range all[1:] {
		s, err := deposed.OperateAs(id, broker.Client{User: "app"}, "/")
		noError(t, err)
		interval := time.Duration(1+r.IntN(15)) * time.Millisecond
		clients.Go(func() { d.redeclare(running, s, all[0], interval) })
	}
	do := func(kind byte, list ...*declarable) {
		for _, d := range list {
			d.administer(t, admin, c.Server(c.Leader()).Machine(), kind)
		}
	}
	for range 100 {
		do("dxcc"[r.IntN(4)], all[r.IntN(len(all))])
		pause(running, time.Duration(r.IntN(5))*time.Millisecond)
	}
	do('d', all...)
	pause(running, 50*time.Millisecond)

	defer c.Net.Heal()
	for i, name := range c.Names() {
		if i != old {
			c.Net.Cut(name, c.Names()[old])
			c.Net.Cut(c.Names()[old], name)
		}
	}
	if !await(time.Minute, func() bool { return c.Leader() != old && c.serving() }) {
		t.Fatal("no successor serves")
	}
	admin, err = c.Server(c.Leader()).Broker().Operate(broker.Client{}, "/")
	noError(t, err)
	defer admin.Close()
	do('x', all...)
	pause(running, 50*time.Millisecond)
	do('c', all...)
	return deposed.Where().Serving
}

// redeclare declares d repeatedly until ctx ends or an outcome is unknown, and then closes s.
func (d *declarable) redeclare(ctx context.Context, s *broker.Session, permission *declarable, interval time.Duration) {
	defer s.Close()
	for ; ctx.Err() == nil; pause(ctx, interval) {
		called := time.Now()
		if err := d.declare(s); err == nil {
			d.record('d', called, outcome{})
			permission.record('c', called, outcome{})
		} else if broker.AsError(err).Code != fsm.AccessRefused {
			d.record('d', called, outcome{unknown: true})
			return
		}
	}
}

// administer performs and records one operation on the current leader.
func (d *declarable) administer(t *testing.T, s *broker.Session, m *fsm.Machine, kind byte) {
	called, out := time.Now(), outcome{}
	switch {
	case kind == 'd':
		noError(t, d.declare(s))
	case kind == 'x':
		noError(t, d.remove(s))
	case d.exists == nil:
		return
	default:
		out.missing = !d.exists(m)
	}
	d.record(kind, called, out)
}
