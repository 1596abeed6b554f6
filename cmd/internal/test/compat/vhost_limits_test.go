package compat

import (
	"strings"

	"github.com/warrenmq/warren/client"
)

// This file writes and checks the vhost limits of feature level 9. They also count the objects and
// messages of older fixtures.

// writeVhostLimits logs commands that the limits refuse, and leaves limits that later steps fit in.
func writeVhostLimits(s *session) {
	checkVhostLimits(s)
	for n, name := range []string{"max-channels", "max-consumers", "max-shovels", "max-transaction-copies"} {
		check(s.t, s.conn.PutLimit(s.ctx, client.Limit{Name: name, Value: int64(10_000 + n)}))
	}
}

// checkVhostLimits lowers each limit to what the request needs, so that only the existing objects
// make it fail.
func checkVhostLimits(s *session) {
	declare := func() error {
		return s.ch.DeclareExchange(s.ctx, client.Exchange{Name: "refused", Kind: "direct"})
	}
	publish := func() error {
		_, err := s.ch.Publish(s.ctx, "", "direct", message("refused", nil))
		return err
	}
	for _, c := range []struct {
		limit   string
		value   int64
		request func() error
	}{
		{"max-exchanges", 1, declare},
		{"max-topology-bytes", 1000, declare},
		{"max-bindings", 1, func() error { return s.ch.Bind(s.ctx, "amq.direct", "direct", "refused", nil) }},
		{"max-stored-bytes", 1000, publish},
		{"max-messages", 1, publish},
	} {
		check(s.t, s.conn.PutLimit(s.ctx, client.Limit{Name: c.limit, Value: c.value}))
		if err := c.request(); err == nil || !strings.Contains(err.Error(), c.limit) {
			s.t.Errorf("got %v, want a refusal by %s", err, c.limit)
		}
		check(s.t, s.conn.PutLimit(s.ctx, client.Limit{Name: c.limit, Value: c.value << 20}))
	}
}
