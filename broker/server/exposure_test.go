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
	const own = "127.0.0.1:1"
	local := portAddresses{nativePort: own, amqpPort: "[::1]:1", httpPort: "LocalHost:1"}
	open := portAddresses{nativePort: all, amqpPort: all, httpPort: "[::]:1", mqttPort: all}
	for name, test := range map[string]struct {
		reachability
		warning, expected string
	}{
		"a new node": {reachability{clients: local, localGuest: true, remoteGuest: true}, "",
			"password guest through the native port, the amqp port and the http port"},
		"one address": {reachability{clients: portAddresses{nativePort: "n1:1", amqpPort: "n1:2", httpPort: "n1:3"}, localGuest: true}, "",
			"password guest through the native port, the amqp port and the http port"},
		"a secured cluster":          {reachability{clients: open, raft: all, gossip: all, clusterTLS: cluster.TLSRequire}, "", ""},
		"anonymous without its port": {reachability{clients: portAddresses{amqpPort: all}, anonymous: "any"}, "", ""},
		"anonymous from any host":    {reachability{clients: open, anonymous: "any"}, "the native port and the http port (unset --anonymous)", ""},
		"anonymous on loopback":      {reachability{clients: open, anonymous: "loopback"}, "", "any user of this host has full access"},
		"guest from any host":        {reachability{clients: portAddresses{amqpsPort: "192.0.2.1:1"}, remoteGuest: true}, "password guest through the amqps port", ""},
		"guest on open and local ports": {reachability{clients: portAddresses{nativePort: own, amqpPort: all}, localGuest: true, remoteGuest: true},
			"password guest through the amqp port (", "this host can log in with the password guest through the native port"},
		"anonymous on open and local ports": {reachability{clients: portAddresses{nativePort: own, httpPort: all}, anonymous: "any"},
			"without a login through the http port (", "this host has full access through the native port"},
		"guest through a proxy": {reachability{clients: local, proxied: true, remoteGuest: true}, "other hosts can log in with the password guest", ""},
		"a protocol's default user": {reachability{clients: open, defaultLogins: [portCount]string{mqttPort: "--mqtt-default-user"}},
			"no credentials on the mqtt port (unset --mqtt-default-user)", ""},
		"open status":  {reachability{clients: open, openStatus: true}, "through the http port (unset --status-access)", ""},
		"metrics port": {reachability{clients: portAddresses{metricsPort: all}, openMetrics: true}, "", "the metrics port names"},
		"local nodes without a password": {reachability{clients: local, localGuest: true, raft: "127.0.0.2:1", gossip: "[::ffff:127.0.0.1]:1"},
			"", "any user of this host can join the cluster through the Raft port and the gossip port"},
		"local nodes with a password": {reachability{clients: local, raft: own, proxied: true}, "any user of this host can join", ""},
		"plain text":                  {reachability{raft: "n1:1"}, "through the Raft port (restart all nodes with --cluster-secret-file", ""},
		"first pass":                  {reachability{gossip: all, clusterTLS: cluster.TLSAccept}, "the gossip port (restart all nodes with --cluster-tls prefer", ""},
		"second pass":                 {reachability{raft: all, gossip: all, clusterTLS: cluster.TLSPrefer}, "Raft port and the gossip port (set --cluster-tls require", ""},
	} {
		got := test.exposure()
		for _, line := range [][2]string{{got.Warning, test.warning}, {got.Expected, test.expected}} {
			if !strings.Contains(line[0], line[1]) || (line[0] == "") != (line[1] == "") {
				t.Errorf("%s: got %q, want %q", name, line[0], line[1])
			}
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
