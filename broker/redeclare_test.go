package broker

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/fsm"
)

func TestRedeclarationRenewsExpires(t *testing.T) {
	const second = "I\x00\x00\x03\xe8"
	for name, arguments := range map[string][]byte{"argument": []byte("\x09x-expires" + second), "policy": nil} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a := startNode(t, Config{})
				w, q := a.connect(), Queue{Name: "q", Arguments: arguments}
				w.declare(q)
				if arguments == nil {
					_, err := w.session.PutPolicy(t.Context(),
						fsm.PutPolicy{Name: "p", Pattern: "q", ApplyTo: "queues", Definition: []byte("\x07expires" + second)})
					check(t, err)
				}
				w.publish("q", "kept")
				for range 10 {
					time.Sleep(600 * time.Millisecond)
					if w.declare(q).Ready != 1 {
						t.Fatal("the queue expired despite redeclarations")
					}
				}
				time.Sleep(3 * time.Second)
				if _, exists := a.machine.Queue(1, "q"); exists {
					t.Error("the unused queue did not expire")
				}
			})
		})
	}
}

func TestRedeclarationWaitsOnlyForWhatItCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const commit = 30 * time.Millisecond
		a := startNode(t, Config{})
		w, q := a.connect(), Queue{Name: "q"}
		confirmed, err := a.broker.Open(Client{Protocol: "native"}, "/", w)
		check(t, err)
		defer confirmed.Close()
		w.declare(q)
		time.Sleep(time.Second)
		a.latency.Store(int64(commit))
		defer a.latency.Store(0)
		declared := uint64(1)
		expect := func(what string, ready uint64, wait time.Duration) {
			t.Helper()
			start := time.Now()
			if got := w.declare(q).Ready; got != ready || time.Since(start) != wait {
				t.Errorf("%s: %d ready after %v, want %d after %v", what, got, time.Since(start), ready, wait)
			}
			declared++
		}
		publish := func(s *Session) {
			check(t, s.Publish(t.Context(), []Publication{{RoutingKey: "q"}}, CompleterFunc(func(fsm.Result) {})))
		}
		expect("idle", 0, 0)
		publish(w.session)
		expect("own publish", 1, commit)
		publish(a.connect().session)
		expect("publish without a confirm", 2, commit)
		publish(confirmed)
		expect("publish that awaits its confirm", 2, 0)

		ch := w.channel(1)
		_, err = ch.Get(t.Context(), "q", false, func(*Delivery, uint64) {})
		check(t, err)
		time.Sleep(10 * commit)
		check(t, ch.SettleTag(fsm.Acknowledge, 1, false))
		expect("lingering acknowledgement", 2, 0)
		w.session.submissions.Flush()
		synctest.Wait()
		expect("acknowledgement in flight", 2, commit)
		if got := a.broker.Census().Churn.Declared; got != declared {
			t.Errorf("counted %d declarations, want %d", got, declared)
		}
	})
}

// verifyHookNode runs a function in place of the next VerifyLeader.
type verifyHookNode struct {
	*testNode
	next atomic.Pointer[func() error]
}

func (n *verifyHookNode) VerifyLeader(context.Context) error {
	if f := n.next.Swap(nil); f != nil {
		return (*f)()
	}
	return nil
}

func TestRedeclarationSeesChangesDuringTheBarrier(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, node := t.Context(), new(verifyHookNode)
		a := startNodeAs(t, Config{}, func(a *testNode) Node { node.testNode = a; return node })
		admin := a.connect().session
		for level := range fsm.MaxFeatureLevel() {
			_, err := admin.submissions.Call(ctx, fsm.RaiseFeatureLevel{Level: level + 1})
			check(t, err)
		}
		_, err := admin.PutUser(ctx, UserChange{Name: "app", Password: "secret"})
		check(t, err)
		allow := func(pattern string) error {
			_, err := admin.PutPermission(ctx, fsm.PermissionInfo{Vhost: "/", User: "app", Configure: pattern})
			return err
		}
		check(t, allow(".*"))
		id, _ := a.broker.Authenticate(ctx, auth.Login{User: "app", Secret: "secret", Peer: "127.0.0.1:1"})
		s, err := a.broker.OperateAs(id, Client{User: "app"}, "/")
		check(t, err)
		defer s.Close()
		declare := func(barrier func() error) error {
			node.next.Store(&barrier)
			return s.DeclareExchange(ctx, Exchange{Name: "e", Kind: "direct"})
		}
		check(t, declare(func() error { t.Error("a first declaration verified the leader"); return nil }))
		check(t, declare(func() error { return admin.DeleteExchange(ctx, "e", false) }))
		check(t, admin.ExchangeExists(ctx, "e"))
		check(t, declare(func() error { return errors.New("leadership transfer in progress") }))
		if err := declare(func() error { return allow("^$") }); err == nil || AsError(err).Code != fsm.AccessRefused {
			t.Errorf("got %v after a revocation, want ACCESS_REFUSED", err)
		}
	})
}
