package client_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/client"
)

func TestPublishThatReachesNoQueue(t *testing.T) {
	cancellation := map[string]any{client.DelayCancelHeader: "42"}
	simulate(t, func(s *simulated) {
		for name, c := range map[string]struct {
			exchange, key string
			message       client.Message
			want          error
		}{
			"missing queue":          {"", "typo", client.Message{}, client.ErrReturned},
			"allowed":                {"", "typo", client.Message{AllowUnroutable: true}, nil},
			"allowed but mandatory":  {"", "typo", client.Message{AllowUnroutable: true, Mandatory: true}, client.ErrReturned},
			"broadcast":              {"amq.fanout", "", client.Message{}, nil},
			"mandatory broadcast":    {"amq.fanout", "", client.Message{Mandatory: true}, client.ErrReturned},
			"direct reply":           {"", "amq.rabbitmq.reply-to.gone", client.Message{}, nil},
			"cancellation":           {"", "q", client.Message{Headers: cancellation}, nil},
			"mandatory cancellation": {"", "q", client.Message{Headers: cancellation, Mandatory: true}, client.ErrReturned},
			"delayed":                {"", "q", client.Message{Headers: map[string]any{"x-delay": time.Hour}}, nil},
		} {
			if _, err := s.ch.Publish(s.ctx, c.exchange, c.key, c.message); !errors.Is(err, c.want) {
				s.Errorf("%s: got %v, want %v", name, err, c.want)
			}
			tx := s.ch.Tx()
			tx.Publish(c.exchange, c.key, c.message)
			if _, err := tx.Commit(s.ctx); !errors.Is(err, c.want) {
				s.Errorf("%s in a transaction: got %v, want %v", name, err, c.want)
			}
		}
	})
}

func TestCommitNamesThePublishThatReachedNoQueue(t *testing.T) {
	simulate(t, func(s *simulated) {
		s.send("q", "first")
		d, err := s.ch.Get(s.ctx, "q", false)
		s.check(err)
		tx := s.ch.Tx()
		tx.Ack(d)
		tx.Publish("", "q", client.Message{Body: []byte("second")})
		tx.Publish("", "typo", client.Message{})
		routed, err := tx.Commit(s.ctx)
		if returned, ok := errors.AsType[*client.ReturnError](err); !ok || returned.RoutingKey != "typo" {
			s.Errorf("got %v, want the return of the key typo", err)
		}
		if want := []uint32{1, 0}; !slices.Equal(routed, want) {
			s.Errorf("got the counts %v, want %v", routed, want)
		}
		s.expectReady("q", "second")
	})
}

func TestCloseReportsFailedPublishesThatWereNotRead(t *testing.T) {
	simulate(t, func(s *simulated) {
		s.declare("full", map[string]any{"x-max-length": 0, "x-overflow": "reject-publish"})
		for name, c := range map[string]struct {
			published, read int
			want            error
			text            string
		}{
			"none read": {100, 0, client.ErrQueueFull, "100 "},
			"last read": {3, 1, client.ErrQueueFull, "2 "},
			"all read":  {100, 100, nil, ""},
		} {
			_, conn, ch := s.dialThroughCutter(name)
			_, err := ch.Publish(s.ctx, "missing", "", client.Message{})
			s.expectError("a publish to a missing exchange", err, client.ErrNotFound)
			_, err = ch.PublishAsync(s.ctx, "", "q", client.Message{})
			s.check(err)
			var confirms []*client.Confirm
			for range c.published {
				f, err := ch.PublishAsync(s.ctx, "", "full", client.Message{})
				s.check(err)
				confirms = append(confirms, f)
			}
			for _, f := range confirms[c.published-c.read:] {
				for range 2 {
					_, err := f.Wait(s.ctx)
					s.expectError("a publish to a full queue", err, client.ErrQueueFull)
				}
			}
			if err := conn.Close(s.ctx); !errors.Is(err, c.want) || err != nil && !strings.HasPrefix(err.Error(), c.text) {
				s.Errorf("%s: got %v, want %v and the count %s", name, err, c.want, c.text)
			}
			s.check(conn.Close(s.ctx))
		}
	})
}
