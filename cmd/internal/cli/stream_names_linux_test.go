package cli

import (
	"math"
	"regexp"
	"strings"
	"testing"

	"github.com/warrenmq/warren/cluster/loopback"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

func TestStoredOffsetsAndPublishersAreListedAndDeleted(t *testing.T) {
	const odd = "a\x1b[2J\n &/"
	addresses, err := loopback.Addresses(1)
	must(t, err)
	servers := "--servers=" + startNode(t, append(anyPorts(t.TempDir()), "--stream-addr", addresses[0])...).native
	c := proctest.DialStream(t, addresses[0])
	warren(t, "", "declare", "queue", "s", "--durable", "--argument", "x-queue-type=stream", servers)
	c.Publish("s", "a\xff", 7)
	c.Publish("s", "..", math.MaxUint64)
	c.StoreOffset("s", odd, 0)
	expect := func(kind, want string) {
		t.Helper()
		table := regexp.MustCompile(`\S+Z\n`).ReplaceAllString(warren(t, "", "cursors", "list", "s", kind, servers), "\n")
		if got := strings.Join(strings.Fields(table), " "); got != want {
			t.Errorf("%s lists %s, want %s", kind, got, want)
		}
	}
	expect("--offsets", `NAME OFFSET LAG MISSED UPDATED "a\x1b[2J\n &/" 0 1 0`)
	expect("--publishers", `NAME SEQUENCE UPDATED .. 18446744073709551615 "a\xff" 7`)

	if out := warren(t, "", "cursors", "delete", "s", "..", "--publishers", servers); out != "deleted publisher \"..\" of stream s\n" {
		t.Errorf("the deletion printed %q", out)
	}
	warren(t, "", "cursors", "delete", "s", odd, "--offsets", servers)
	expect("--offsets", "NAME OFFSET LAG MISSED UPDATED")
	expect("--publishers", `NAME SEQUENCE UPDATED "a\xff" 7`)
	if _, failure, _ := try("", "cursors", "delete", "s", "x", "--offsets", servers); !strings.Contains(failure, `stream s has no offset "x"`) {
		t.Errorf("deleting a missing offset printed %q", failure)
	}
}

func TestStreamPluginOpensAndClosesItsPort(t *testing.T) {
	t.Parallel()
	addresses, err := loopback.Addresses(1)
	must(t, err)
	s := newRabbitSite(t, "stream.listeners.tcp.1 = "+addresses[0])
	stop := s.start()
	s.ctl("check_protocol_listener stream", 69, "No active listener")
	s.run("rabbitmq-plugins", "enable rabbitmq_stream", 0, "The following plugins have been enabled:\n  rabbitmq_stream\n")
	s.ctl("check_protocol_listener stream", 0, "A listener for protocol stream is running on node rabbit@localhost.\n")
	s.ctl("check_protocol_listener stream+tls", 69, "No active listener")
	proctest.DialStream(t, addresses[0])
	s.ctl("list_stream_connections user vhost", 0, "guest\t/\n")
	stop()

	stop = s.start()
	s.run("rabbitmq-plugins", "disable rabbitmq_stream", 0, "The following plugins have been disabled:\n  rabbitmq_stream\n")
	s.ctl("check_protocol_listener stream", 69, "No active listener")
	if log := stop(); !strings.Contains(log, "started Stream TCP listener on "+addresses[0]) {
		t.Errorf("the log does not announce the port:\n%s", log)
	}
}
