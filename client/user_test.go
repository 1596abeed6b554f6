package client_test

import (
	"errors"
	"reflect"
	"testing"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/protocol/native"
)

// loginAs creates a user who may use the queue "from" and the exchange amq.fanout, and connects as
// that user.
func (o *fixture) loginAs(name string, tags ...string) (*client.Connection, *client.Channel) {
	o.Helper()
	o.check(o.conn.PutUser(o.ctx, client.User{Name: name, Tags: tags, Password: "secret"}))
	o.check(o.conn.PutPermission(o.ctx, client.Permission{User: name, Write: `^amq\.fanout$`, Read: "^from$"}))
	conn, err := client.Dial(o.ctx, []string{o.conn.Leader()}, client.WithCredentials(name, "secret"))
	o.check(err)
	o.Cleanup(func() { _ = conn.Close(o.ctx) })
	ch, err := conn.Channel(o.ctx)
	o.check(err)
	return conn, ch
}

// consumerError returns the error that ends a consumer of an empty queue after change has run.
func (o *fixture) consumerError(ch *client.Channel, change func() error) error {
	o.Helper()
	consumer, err := ch.Consume(o.ctx, "from", client.ConsumeOptions{})
	o.check(err)
	o.check(change())
	for _, err := range consumer.All(o.ctx) {
		return err
	}
	return nil
}

func TestUsersAndPermissionsAreListed(t *testing.T) {
	o := newFixture(t)
	o.loginAs("ada", "monitoring")
	o.check(o.conn.PutUser(o.ctx, client.User{Name: "ada", KeepTags: true}))
	o.check(o.conn.PutTopicPermission(o.ctx, client.TopicPermission{User: "ada", Exchange: "x", Write: "w", Read: "r"}))
	users, err := o.conn.Users(o.ctx, "ada")
	o.check(err)
	permissions, err := o.conn.Permissions(o.ctx, "ada")
	o.check(err)
	topics, err := o.conn.TopicPermissions(o.ctx, "ada")
	o.check(err)
	if !reflect.DeepEqual(users, []native.UserRow{{Name: "ada", Tags: []string{"monitoring"}}}) ||
		!reflect.DeepEqual(permissions, []native.PermissionRow{{Vhost: "/", User: "ada", Write: `^amq\.fanout$`, Read: "^from$"}}) ||
		!reflect.DeepEqual(topics, []native.TopicPermissionRow{{Vhost: "/", User: "ada", Exchange: "x", Write: "w", Read: "r"}}) {
		t.Errorf("got %+v, %+v, %+v", users, permissions, topics)
	}
	o.check(o.conn.DeleteTopicPermission(o.ctx, "", "ada", ""))
	if err := o.conn.DeleteTopicPermission(o.ctx, "", "ada", "x"); !errors.Is(err, client.ErrNotFound) {
		t.Errorf("deleting twice: %v", err)
	}
	if err := o.conn.PutUser(o.ctx, client.User{Name: "two\nlines"}); !errors.Is(err, client.ErrPreconditionFailed) {
		t.Errorf("invalid name: %v", err)
	}
}

func TestRefusedPublishFailsAlone(t *testing.T) {
	o := newFixture(t)
	o.check(o.ch.Bind(o.ctx, "amq.fanout", "to", "", nil))
	_, ch := o.loginAs("ada")
	exchanges := []string{"amq.fanout", "amq.direct", "amq.fanout", "amq.direct", "amq.fanout"}
	var confirms []*client.Confirm
	for i, exchange := range exchanges {
		body := make([]byte, i/3*2*native.MaxInlineBody) // the last two are sent in parts
		confirm, err := ch.PublishAsync(o.ctx, exchange, "", client.Message{Body: body})
		o.check(err)
		confirms = append(confirms, confirm)
	}
	for i, confirm := range confirms {
		result, err := confirm.Wait(o.ctx)
		if refused := exchanges[i] == "amq.direct"; refused != errors.Is(err, client.ErrAccessRefused) || !refused && result.Routed != 1 {
			t.Errorf("publish %d: %+v, %v", i, result, err)
		}
	}
}

func TestRevokedReadPermissionEndsOnlyTheConsumer(t *testing.T) {
	o := newFixture(t)
	_, ch := o.loginAs("ada")
	err := o.consumerError(ch, func() error { return o.conn.PutPermission(o.ctx, client.Permission{User: "ada", Write: ".*"}) })
	if !errors.Is(err, client.ErrCancelled) {
		t.Errorf("got %v", err)
	}
	_, err = ch.Publish(o.ctx, "", "to", client.Message{})
	o.check(err)
}

func TestLosingAccessEndsTheConnection(t *testing.T) {
	o := newFixture(t)
	for want, revoke := range map[error]func() error{
		client.ErrAccessRefused: func() error { return o.conn.DeleteUser(o.ctx, "ada") },
		client.ErrNotAllowed:    func() error { return o.conn.DeletePermission(o.ctx, "", "ada") },
	} {
		conn, ch := o.loginAs("ada")
		consumerErr := o.consumerError(ch, revoke)
		_, publishErr := ch.Publish(o.ctx, "amq.fanout", "", client.Message{})
		_, listErr := conn.Queues(o.ctx, "")
		for i, err := range []error{consumerErr, publishErr, listErr, conn.Err()} {
			if !errors.Is(err, want) || !errors.Is(err, client.ErrClosed) {
				t.Errorf("error %d: got %v, want %v", i, err, want)
			}
		}
		o.check(conn.Close(o.ctx))
	}
}

func TestAdministratorCanDeleteItself(t *testing.T) {
	o := newFixture(t)
	conn, _ := o.loginAs("ada", "administrator")
	o.check(conn.DeleteUser(o.ctx, "ada"))
	if _, err := conn.Users(o.ctx, ""); !errors.Is(err, client.ErrAccessRefused) {
		t.Errorf("got %v", err)
	}
}
