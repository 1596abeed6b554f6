package logadapter

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
)

func TestOnlyUnexpectedRaftErrorsAreWarnings(t *testing.T) {
	var out bytes.Buffer
	logger := slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelDebug}))
	Raft(logger).Info("entering follower state")
	Raft(logger).Error("failed to heartbeat to")
	Raft(logger).Error("failed to commit logs")
	for _, want := range []string{
		`level=DEBUG msg="entering follower state" from=raft`,
		`level=DEBUG msg="failed to heartbeat to"`,
		`level=WARN msg="failed to commit logs"`,
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("want %s in:\n%s", want, &out)
		}
	}
}

func TestFormattedValuesAreExpanded(t *testing.T) {
	var out bytes.Buffer
	Raft(slog.New(slog.NewTextHandler(&out, nil))).Error("short", "received", hclog.Fmt("%d / %d", 1, 2))
	if !strings.Contains(out.String(), `received="1 / 2"`) {
		t.Errorf("logged %s", &out)
	}
}
