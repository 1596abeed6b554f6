package strangers

import (
	"bytes"
	"log/slog"
	"net"
	"strings"
	"testing"
)

func TestWarningForwardsLimitAndLevel(t *testing.T) {
	var out bytes.Buffer
	log := slog.New(slog.NewTextHandler(&out, nil))
	w := Warning{Most: 2}
	w.Write(log, "first")
	w.Tell(log, "second")
	w.Write(log, "third")
	got := out.String()
	if !strings.Contains(got, "WARN msg=first") || !strings.Contains(got, "INFO msg=second") || strings.Contains(got, "third") {
		t.Errorf("want one warning and one info message, got:\n%s", got)
	}
}

func TestConnectionsForwardsToSet(t *testing.T) {
	a, b := net.Pipe()
	defer b.Close()
	s := NewConnections(1)
	if s.Add(a) || !s.Add(b) {
		t.Error("want only the second Add to close a connection")
	}
	s.Remove(b)
	if s.CloseOldest() {
		t.Error("CloseOldest closed a removed connection")
	}
}
