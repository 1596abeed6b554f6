package client_test

import (
	"testing"

	"github.com/warrenmq/warren/client"
)

// The broker must respond to the deletion before it closes the connections in the vhost.
func TestConnectionCanDeleteItsOwnVhost(t *testing.T) {
	o := newFixture(t)
	o.check(o.conn.PutVhost(o.ctx, "v"))
	inside := make([]*client.Connection, 8)
	for i := range inside {
		var err error
		inside[i], err = client.Dial(o.ctx, []string{o.conn.Leader()}, client.WithVhost("v"))
		o.check(err)
		defer inside[i].Close(o.ctx)
	}
	o.check(inside[0].DeleteVhost(o.ctx, "v"))
}
