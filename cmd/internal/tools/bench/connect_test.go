package bench

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// fakeConnector answers each attempt with the result of attempt, and counts connections.
type fakeConnector struct {
	attempt       func(node int) error
	opened, alive atomic.Int64
	early         atomic.Bool // a client disconnected before all had connected
}

const testClients = 9

func (f *fakeConnector) Connect(_ context.Context, _ string, node int) (func(), error) {
	if err := f.attempt(node); err != nil {
		return nil, err
	}
	f.opened.Add(1)
	f.alive.Add(1)
	return func() {
		f.alive.Add(-1)
		if f.opened.Load() < testClients {
			f.early.Store(true)
		}
	}, nil
}

func connectTo(t *testing.T, f *fakeConnector) (ConnectResult, error) {
	r, err := Connect(t.Context(), ConnectOptions{Clients: testClients, Timeout: 5 * time.Second, Connector: f})
	if n := f.alive.Load(); n != 0 {
		t.Errorf("%d connections are still open", n)
	}
	return r, err
}

// The run lasts longer than its timeout, which limits only the time without progress.
func TestConnectMeasuresTheSlowestClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fakeConnector{attempt: func(node int) error {
			time.Sleep(time.Duration(node+1) * time.Second)
			return nil
		}}
		r, err := connectTo(t, f)
		if err != nil || int(r.OpenMS.Max/1000) != 9 || int(r.OpenMS.P50/1000) != 5 || r.Retries != 0 {
			t.Errorf("got %+v, %v; want a maximum of 9 s and a median of 5 s", r, err)
		}
		if f.early.Load() {
			t.Error("a client disconnected before the last one had connected")
		}
	})
}

func TestConnectRetriesARefusalOnTheNextNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, err := connectTo(t, &fakeConnector{attempt: func(node int) error {
			if node%3 != 0 {
				time.Sleep(time.Second)
				return nil
			}
			return fmt.Errorf("%w: dropped", errRefused)
		}})
		if err != nil || r.Retries != testClients/3 || !strings.Contains(r.FirstError, "dropped") {
			t.Errorf("got %+v, %v; want one retry for each client of the first node", r, err)
		}
	})
}

func TestConnectFailsQuicklyIfTheLoginIsWrong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		_, err := connectTo(t, &fakeConnector{attempt: func(int) error { return errRefused }})
		if !errors.Is(err, errRefused) || time.Since(began) > retryPause {
			t.Errorf("got %v after %v", err, time.Since(began))
		}
	})
}

func TestConnectGivesUpWithoutProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, err := connectTo(t, &fakeConnector{attempt: func(node int) error {
			if node == 0 {
				return nil
			}
			return errors.New("too many connections")
		}})
		const want = "1 of 9 clients connected, and then none for 5s; first error: too many connections"
		if err == nil || err.Error() != want {
			t.Errorf("got %v, want %s", err, want)
		}
	})
}
