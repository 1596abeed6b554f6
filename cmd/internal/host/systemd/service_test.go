package systemd

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"
)

func TestStartCompletes(t *testing.T) {
	for name, c := range map[string]struct {
		loading, readyAfter, unreachable time.Duration
		needsPeers                       bool
		want                             time.Duration
	}{
		"when ready":                  {readyAfter: 20 * time.Second, want: 20 * time.Second},
		"after a long restore":        {loading: time.Hour, readyAfter: time.Hour + time.Second, want: time.Hour + time.Second},
		"without the other nodes":     {loading: time.Minute, needsPeers: true, readyAfter: time.Hour, want: time.Minute + peerWait},
		"without ever being ready":    {readyAfter: time.Hour, want: readyWait},
		"once the socket is back too": {unreachable: 10 * time.Second, want: 10 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				deadline := began.Add(30 * time.Second) // systemd's timeout for the start
				var completed []time.Duration
				var last string
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Hour)
				defer cancel()
				stop := Service{StopTimeout: 20 * time.Second, Logger: slog.New(slog.DiscardHandler),
					State: func(context.Context) State {
						loading := time.Since(began) < c.loading
						return State{Status: "s", Loading: loading, NeedsPeers: c.needsPeers && !loading, Ready: time.Since(began) >= c.readyAfter}
					},
					Send: func(message string) error {
						if time.Since(began) < c.unreachable {
							return errors.New("unreachable")
						}
						if len(completed) == 0 && time.Now().After(deadline) {
							t.Error("the start has timed out")
						}
						if last = message; strings.Contains(message, "EXTEND_TIMEOUT_USEC=60000000\n") {
							deadline = time.Now().Add(time.Minute)
						}
						if strings.Contains(message, "READY=1\n") {
							completed = append(completed, time.Since(began))
						}
						return nil
					}}.Start(ctx)
				<-ctx.Done()
				stop()
				if len(completed) != 1 || (completed[0]-c.want).Abs() > startPollInterval {
					t.Errorf("READY was sent after %v, want once after %v", completed, c.want)
				}
				if last != "STOPPING=1\nSTATUS=stopping\nEXTEND_TIMEOUT_USEC=20000000\n" {
					t.Errorf("the last message is %q", last)
				}
			})
		})
	}
}

func TestStatusIsOneValidLine(t *testing.T) {
	for _, text := range []string{"a\nREADY=1", "a\x00\x1b\xff", "x" + strings.Repeat("é", 4096)} {
		line := statusLine(text)
		if strings.IndexAny(line, "\n\x00\x1b") != len(line)-1 || !utf8.ValidString(line) || len(line) > 2048 {
			t.Errorf("got %q", line)
		}
	}
}

func TestChildProcessesDoNotInheritTheSocket(t *testing.T) {
	t.Setenv(socketVariable, "@a")
	got := TakeSocket()
	if _, inherited := os.LookupEnv(socketVariable); got != "@a" || inherited {
		t.Errorf("got socket %q, still in the environment: %t", got, inherited)
	}
}
