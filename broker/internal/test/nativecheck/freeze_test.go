package nativecheck

import (
	"context"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/history"
)

func TestFreezeDelaysDataClosesAndDials(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sockets := make(chan net.Conn, 1)
		w := &Workload{ledger: new(ledger), running: t.Context(), config: Config{History: history.New(),
			Dial: func(context.Context, string, string) (net.Conn, error) {
				near, far := net.Pipe()
				sockets <- far
				return near, nil
			}}}
		w.freezeRand = w.random(0)
		dial := func() (client, node net.Conn) {
			client, _ = w.dial(t.Context(), ExposedWorker, "")
			return client, <-sockets
		}
		client1, node1 := dial()
		client2, node2 := dial()
		thaw := w.Freeze()
		var arrived atomic.Int32
		for from, to := range map[net.Conn]net.Conn{client1: node1, node2: client2} {
			go func() {
				first := make([]byte, 1)
				_, _ = to.Read(first)
				arrived.Add(1)
				if rest, err := io.ReadAll(to); string(first)+string(rest) != "data" || err != nil {
					t.Errorf("got %q, %q and error %v, want the data and then EOF", first, rest, err)
				}
			}()
			_, _ = from.Write([]byte("data"))
			_ = from.Close()
		}
		go func() {
			client, _ := dial()
			arrived.Add(1)
			_ = client.Close()
		}()
		sleep(t.Context(), MaxFreeze)
		during := arrived.Load()
		thaw()
		synctest.Wait()
		if after := arrived.Load(); during != 0 || after != 3 {
			t.Errorf("%d of two reads and a dial ended during the freeze and %d after it, want 0 and 3", during, after)
		}
		w.relays.Wait()
	})
}
