package client_test

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"

	"github.com/warrenmq/warren/client"
)

func TestDialAndStatusOfWithAURL(t *testing.T) {
	o := newFixture(t)
	o.check(o.conn.PutVhost(o.ctx, "eu/shop"))
	o.check(o.conn.PutUser(o.ctx, client.User{Name: "ann", Password: "se/cret", Tags: []string{"administrator"}}))
	o.check(o.conn.PutPermission(o.ctx, client.Permission{Vhost: "eu/shop", User: "ann", Configure: ".*", Write: ".*", Read: ".*"}))
	node := o.conn.Leader()
	dialer := client.WithDialer(func(ctx context.Context, addr string) (net.Conn, error) {
		if addr != node {
			return nil, errors.New("the node is down")
		}
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	})
	url := "warren://ann:se%2Fcret@down," + node + "/eu%2Fshop"

	conn, err := client.Dial(o.ctx, []string{url}, dialer)
	o.check(err)
	defer conn.Close(o.ctx)
	queues, err := conn.Queues(o.ctx, "")
	o.check(err)
	if len(queues) != 0 {
		t.Errorf("got the queues %v, want those of the empty vhost", queues)
	}
	status, err := client.StatusOf(o.ctx, url, dialer)
	o.check(err)
	if status.Leader == "" {
		t.Errorf("got the status %+v, want one with a leader", status)
	}

	_, err = client.Dial(o.ctx, []string{strings.Replace(url, "cret", "cret2", 1)}, dialer)
	if !errors.Is(err, client.ErrAccessRefused) || strings.Contains(err.Error(), "cret") {
		t.Errorf("wrong password: got %v, want a refusal without the password", err)
	}
}
