package logadapter

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// Raft returns an hclog.Logger that forwards Raft's output to logger. Errors become warnings,
// unless they only mean that a peer is unreachable. Everything else is logged at debug level,
// because package cluster logs elections, membership changes and corruption itself.
func Raft(logger *slog.Logger) hclog.Logger {
	l := hclog.NewInterceptLogger(&hclog.LoggerOptions{Output: io.Discard, Level: hclog.Off})
	l.RegisterSink(raftSink{logger.With("from", "raft")})
	return l
}

// ErrLogged marks an error whose cause the node logs itself. Raft's reports of such an error, one
// for each retry, are logged at debug level.
var ErrLogged = errors.New("already logged")

type raftSink struct{ log *slog.Logger }

// routineErrors holds the prefixes of the errors that Raft logs during a normal election or while a
// peer is down.
var routineErrors = []string{"failed to heartbeat",
	"failed to appendEntries", "failed to make requestVote", "failed to pipeline",
	"peer has newer term", "failed to start pipeline", "peer ", "error while", "failed to accept"}

func (s raftSink) Accept(_ string, level hclog.Level, msg string, args ...any) {
	to := slog.LevelDebug
	if level >= hclog.Error {
		to = slog.LevelWarn
		for _, e := range routineErrors {
			if strings.HasPrefix(msg, e) {
				to = slog.LevelDebug
			}
		}
		for _, arg := range args {
			err, _ := arg.(error)
			// A leader that has compacted the entries that a follower needs sends a snapshot instead.
			if errors.Is(err, ErrLogged) || errors.Is(err, raft.ErrNothingNewToSnapshot) ||
				msg == "failed to get log" && errors.Is(err, raft.ErrLogNotFound) {
				to = slog.LevelDebug
			}
		}
	}
	for i, arg := range args {
		if f, ok := arg.(hclog.Format); ok && len(f) > 0 {
			args = slices.Clone(args) // the caller owns them
			args[i] = fmt.Sprintf(fmt.Sprint(f[0]), f[1:]...)
		}
	}
	s.log.Log(context.Background(), to, msg, args...)
}
