package resolve

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// world is a DNS server that gives one answer for every name, and a network in which the last byte
// of an address selects its behaviour: 1 to 3 accept, 4 refuses, and the others never answer.
type world struct {
	Dialer
	mu      sync.Mutex // guards the fields below
	answer  string     // addresses, "error" or "silent"
	delay   time.Duration
	lookups int
	logged  strings.Builder
}

func inWorld(t *testing.T, answer string, test func(*testing.T, *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{answer: answer}
		var work sync.WaitGroup
		t.Cleanup(work.Wait)
		w.Dialer = Dialer{DialIP: dialIP, Names: New(t.Context(), Options{Lookup: w.lookup,
			Logger: slog.New(slog.NewTextHandler(&w.logged, nil)), Spawn: func(f func()) bool { work.Go(f); return true }})}
		test(t, w)
	})
}

func (w *world) set(answer string, delay time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.answer, w.delay = answer, delay
}

func (w *world) lookup(ctx context.Context, _ string) (ips []netip.Addr, err error) {
	w.mu.Lock()
	answer, delay := w.answer, w.delay
	w.lookups++
	w.mu.Unlock()
	switch answer {
	case "error":
		return nil, &net.DNSError{Err: "no such host", IsNotFound: true}
	case "silent":
		delay = time.Hour
	}
	select {
	case <-time.After(delay):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	for text := range strings.FieldsSeq(answer) {
		ips = append(ips, netip.MustParseAddr(text))
	}
	return ips, nil
}

type conn struct {
	net.Conn
	address string
}

func (conn) Close() error { return nil }

func dialIP(ctx context.Context, address string) (net.Conn, error) {
	switch netip.MustParseAddrPort(address).Addr().As4()[3] {
	case 1, 2, 3:
		return conn{address: address}, nil
	case 4:
		return nil, syscall.ECONNREFUSED
	}
	<-ctx.Done()
	return nil, ctx.Err()
}

func (w *world) expectDial(t *testing.T, want string, within time.Duration) {
	t.Helper()
	began := time.Now()
	c, err := w.Dial(t.Context(), "n1:7")
	if took := time.Since(began); err != nil || c.(conn).address != want+":7" || took > within {
		t.Fatalf("got %v, error %v after %v; want %s within %v", c, err, took, want, within)
	}
}

func (w *world) expectLogs(t *testing.T, warnings, recoveries int) {
	t.Helper()
	synctest.Wait()
	if text := w.logged.String(); strings.Count(text, "level=WARN") != warnings || strings.Count(text, "resolves again") != recoveries {
		t.Errorf("want %d warnings and %d recoveries, got:\n%s", warnings, recoveries, text)
	}
}

func TestOutageUsesLastAddressAndWarnsOnce(t *testing.T) {
	for _, outage := range []string{"error", "silent", ""} {
		inWorld(t, "10.0.0.1", func(t *testing.T, w *world) {
			w.expectDial(t, "10.0.0.1", 0)
			w.set(outage, 0)
			for range 100 {
				w.expectDial(t, "10.0.0.1", answerWait)
				<-time.After(time.Second)
			}
			w.expectLogs(t, 1, 0)
			w.set("10.0.0.2", 0)
			<-time.After(lookupTimeout)
			w.expectDial(t, "10.0.0.2", 0)
			w.expectLogs(t, 1, 1)
		})
	}
}

func TestOutageAfterWrongAnswerUsesAddressThatWorked(t *testing.T) {
	inWorld(t, "10.0.0.1", func(t *testing.T, w *world) {
		w.expectDial(t, "10.0.0.1", 0)
		w.set("10.0.0.4", 0)
		if _, err := w.Dial(t.Context(), "n1:7"); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("got %v, want the refusal of the new address", err)
		}
		w.set("error", 0)
		w.expectDial(t, "10.0.0.1", 0)
	})
}

func TestSlowServerIsFollowedAndWarnedAboutOnce(t *testing.T) {
	inWorld(t, "10.0.0.1", func(t *testing.T, w *world) {
		const delay = 2 * warnAfter
		previous := "10.0.0.1"
		w.expectDial(t, previous, 0)
		for _, next := range []string{"10.0.0.2", "10.0.0.3"} {
			w.set(next, delay)
			w.expectDial(t, previous, answerWait)
			<-time.After(delay)
			previous = next
		}
		w.expectDial(t, previous, answerWait)
		w.expectLogs(t, 1, 0)
	})
}

func TestDialFollowsNameThatMovesMeanwhile(t *testing.T) {
	inWorld(t, "10.0.0.9", func(t *testing.T, w *world) {
		time.AfterFunc(time.Second, func() { w.set("10.0.0.2", 0) })
		w.expectDial(t, "10.0.0.2", time.Second+nextAddressDelay)

		w.set("10.0.0.9", 0)
		time.AfterFunc(time.Second, func() { w.set("10.0.0.4", 0) })
		if _, err := w.Dial(t.Context(), "n1:7"); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("got %v, want the refusal of the new address", err)
		}
	})
}

func TestDialTriesEveryAddressAndPrefersTheOneThatWorked(t *testing.T) {
	inWorld(t, "10.0.0.4 10.0.0.9 10.0.0.3", func(t *testing.T, w *world) {
		w.expectDial(t, "10.0.0.3", nextAddressDelay)
		w.expectDial(t, "10.0.0.3", 0)
	})
}

func TestUnknownNameFails(t *testing.T) {
	for answer, want := range map[string]string{"error": "no such host", "silent": "DNS does not answer"} {
		inWorld(t, answer, func(t *testing.T, w *world) {
			for range 3 {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				_, err := w.Dial(ctx, "n1:7")
				cancel()
				if err == nil || !strings.Contains(err.Error(), want) {
					t.Errorf("got %v, want %q", err, want)
				}
			}
			synctest.Wait()
			if answer == "silent" && w.lookups != 1 {
				t.Errorf("%d lookups are in flight, want 1", w.lookups)
			}
			w.expectLogs(t, 0, 0)
		})
	}
}

func TestCacheForgetsLeastRecentlyUsedName(t *testing.T) {
	inWorld(t, "10.0.0.1", func(t *testing.T, w *world) {
		for i := range 2 * maxNames {
			_, _ = w.Names.Lookup(t.Context(), fmt.Sprint("other", i))
			<-time.After(time.Millisecond)
			w.expectDial(t, "10.0.0.1", 0)
		}
		w.set("error", 0)
		w.expectDial(t, "10.0.0.1", 0)
		if len(w.Names.names) != maxNames {
			t.Errorf("the cache holds %d names, want %d", len(w.Names.names), maxNames)
		}
	})
}
