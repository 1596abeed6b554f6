package server

import (
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/cluster"
)

func TestExposureNamesOpenPortsAndRemedies(t *testing.T) {
	const all = "0.0.0.0:1"
	for _, test := range []struct {
		reachability
		want string
	}{
		{reachability{clients: portAddresses{nativePort: "127.0.0.1:1", amqpPort: "[::1]:1", httpPort: "LocalHost:1"}, raft: "127.0.0.2:1",
			gossip: "[::ffff:127.0.0.1]:1", anonymous: true, guest: true}, ""},
		{reachability{clients: portAddresses{nativePort: all, amqpPort: all, httpPort: all}, raft: all, gossip: all, clusterTLS: cluster.TLSRequire}, ""},
		{reachability{clients: portAddresses{amqpPort: all}, anonymous: true}, ""},
		{reachability{clients: portAddresses{nativePort: ":1"}, anonymous: true}, "through the native port (set --anonymous"},
		{reachability{clients: portAddresses{nativePort: all, httpPort: "[::]:1"}, anonymous: true}, "the native port and the HTTP port's /v1 routes ("},
		{reachability{clients: portAddresses{amqpsPort: "192.0.2.1:1"}, guest: true}, "password guest (set --default-password)"},
		{reachability{clients: portAddresses{nativePort: "127.0.0.1:1"}, anonymous: true, bypass: true}, "full access without a login"},
		{reachability{clients: portAddresses{amqpPort: "127.0.0.1:1"}, proxied: true, guest: true}, "other hosts can log in with the password guest"},
		{reachability{raft: "127.0.0.1:1", proxied: true, anonymous: true}, ""},
		{reachability{raft: "n1:1"}, "through the Raft port (run warren tls init"},
		{reachability{gossip: all, clusterTLS: cluster.TLSAccept}, "the gossip port (restart all nodes with --cluster-tls prefer"},
		{reachability{raft: all, gossip: all, clusterTLS: cluster.TLSPrefer}, "Raft port and the gossip port (set --cluster-tls require"},
	} {
		if got := test.exposure(); !strings.Contains(got, test.want) || (got == "") != (test.want == "") {
			t.Errorf("%+v: got %q, want %q", test.reachability, got, test.want)
		}
	}
}

// logLines passes each log line to a channel.
type logLines chan string

func (l logLines) Write(p []byte) (int, error) {
	l <- string(p)
	return len(p), nil
}

func TestExposureIsLoggedOnceKnownAndOnChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var known atomic.Bool
		var line atomic.Pointer[string]
		logged := make(logLines, 100)
		expect := func(exposure, want string) {
			t.Helper()
			line.Store(&exposure)
			time.Sleep(time.Minute + exposureInterval/3)
			got := ""
			for len(logged) > 0 {
				got += <-logged
			}
			if !strings.Contains(got, want) || strings.Count(got, "\n") != min(len(want), 1) {
				t.Errorf("logged %q, want %q", got, want)
			}
		}
		go logExposure(t.Context(), slog.New(slog.NewTextHandler(logged, nil)), known.Load,
			func() string { return *line.Load() })
		expect("first", "")
		known.Store(true)
		expect("first", "details=first")
		expect("second", "level=WARN")
		expect("", "level=INFO")
	})
}
