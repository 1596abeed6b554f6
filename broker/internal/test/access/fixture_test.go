package access

import (
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/native"
)

const (
	home        = "app"   // the vhost in which requests are sent
	defaultUser = "root"  // defined by the nodes' settings
	subject     = "ann.b" // the user under test; the dot must not act as a wildcard in {username}
	bystander   = "bob"   // has full access to the vhosts home and "foreign"

	password     = "test12" // of all users
	passwordHash = "kI3GCqW5JLMJa4iX1lo7X4D6XbYqlLgxIs30+P6tENUV2POR"
)

func table(m amqp091.Map) []byte {
	b, err := amqp091.AppendMap(nil, m)
	if err != nil {
		panic(err)
	}
	return b
}

func properties(p amqp091.Properties) []byte {
	b, err := amqp091.AppendProperties(nil, &p)
	if err != nil {
		panic(err)
	}
	return b
}

func putUser(name string, tags ...string) *native.UserPut {
	return &native.UserPut{Name: name, Tags: tags, Algorithm: "rabbit_password_hashing_sha256", Hash: passwordHash}
}

// permit sets the subject's permissions in the vhost home.
func permit(configure, write, read string) *native.PermissionPut {
	return &native.PermissionPut{Vhost: home, User: subject, Configure: configure, Write: write, Read: read}
}

func permitAll(vhost, user string) *native.PermissionPut {
	return &native.PermissionPut{Vhost: vhost, User: user, Configure: ".*", Write: ".*", Read: ".*"}
}

func putPolicy(name string, operator bool) *native.PolicyPut {
	return &native.PolicyPut{Operator: operator, Name: name, Pattern: "^unused$", ApplyTo: "queues",
		Definition: table(amqp091.Map{"max-length": 10})}
}

func toQueue(exchange, queue, key string) native.Binding {
	return native.Binding{DestinationKind: native.ToQueue, Exchange: exchange, Destination: queue, BindingKey: key}
}

func toExchange(source, destination, key string) native.Binding {
	return native.Binding{DestinationKind: native.ToExchange, Exchange: source, Destination: destination, BindingKey: key}
}

// deadLetter publishes a message that looks as if it had reached the queue "done" through the
// exchange "events" and had been rejected there.
func deadLetter(queue string) *native.Publish {
	death := amqp091.Map{"queue": "done", "reason": "rejected", "exchange": "events", "routing-keys": []any{"private.1"}}
	return &native.Publish{RoutingKey: queue, Body: []byte("dead"), Properties: properties(amqp091.Properties{
		DeliveryMode: amqp091.Persistent,
		Headers: amqp091.Map{"x-first-death-queue": "done", "x-first-death-exchange": "events",
			"x-first-death-reason": "rejected", "x-death": []any{death}}})}
}

// createFixture creates the objects that the tests use, and moves c.admin to the vhost home.
func (c *testCluster) createFixture() {
	c.administer(&native.VhostPut{Name: home}, &native.VhostPut{Name: "foreign"}, &native.VhostPut{Name: "spare"},
		putUser(bystander), permitAll(home, bystander), permitAll("foreign", bystander),
		&native.TopicPermissionPut{Vhost: home, User: bystander, Exchange: "events", Write: ".*", Read: ".*"},
		&native.LimitPut{User: bystander, Name: "max-channels", Value: 100})
	c.admin.close()

	c.admin = c.openNative(defaultUser, "foreign")
	c.administer(&native.QueueDeclare{Name: "secret", Durable: true}, &native.Publish{RoutingKey: "secret"},
		&native.LimitPut{Name: "max-queues", Value: 100}, putPolicy("secret", false), putPolicy("secret", true))
	c.admin.close()

	c.admin = c.openNative(defaultUser, home)
	delayed := func(name string, kind any) *native.ExchangeDeclare {
		return &native.ExchangeDeclare{Name: name, Kind: "x-delayed-message", Durable: true,
			Arguments: table(amqp091.Map{"x-delayed-type": kind})}
	}
	c.administer(
		&native.ExchangeDeclare{Name: "orders", Kind: "direct", Durable: true},
		&native.ExchangeDeclare{Name: "events", Kind: "topic", Durable: true},
		&native.ExchangeDeclare{Name: "sink", Kind: "fanout", Durable: true},
		&native.ExchangeDeclare{Name: "other.x", Kind: "fanout", Durable: true},
		delayed("later", "topic"), delayed("later.bytes", []byte("topic")),
		&native.QueueDeclare{Name: "jobs", Durable: true}, deadLetter("jobs"),
		&native.QueueDeclare{Name: "done", Durable: true},
		&native.QueueDeclare{Name: "other.q", Durable: true},
		&native.QueueDeclare{Name: stream, Durable: true, Arguments: streamArguments()},
		&native.Bind{Binding: toQueue("orders", "done", "k")},
		&native.Bind{Binding: toQueue("events", "done", "#")},
		&native.Bind{Binding: toQueue("other.x", "other.q", "")},
		&native.Bind{Binding: toQueue("other.x", "done", "")},
		&native.Bind{Binding: toQueue("orders", "other.q", "o")},
		&native.Bind{Binding: toExchange("orders", "sink", "s")},
		&native.LimitPut{Name: "max-queues", Value: 100}, putPolicy("p", false), putPolicy("op", true))
}

// object is a part of the replicated state, with the requests that create and remove it.
type object struct {
	key    string // the encoded requests in create
	create []native.Frame
	remove native.Frame
}

func (o object) String() string {
	return fmt.Sprintf("%T%+v and %d messages", o.create[0], o.create[0], len(o.create)-1)
}

// state is everything that a request in the vhost home can change. An object follows those that
// it depends on.
type state struct {
	objects []object
	totals  fsm.Totals
}

func (c *testCluster) state() (s state) {
	add := func(remove native.Frame, create ...native.Frame) {
		key := make([]byte, 0, 128)
		for _, f := range create {
			key = native.Append(key, f)
		}
		s.objects = append(s.objects, object{string(key), create, remove})
	}
	m := c.leader.Machine()
	for _, v := range m.Vhosts() {
		add(&native.VhostDelete{Name: v.Name}, &native.VhostPut{Name: v.Name})
	}
	for _, u := range m.Users() {
		var remove native.Frame = &native.UserDelete{Name: u.Name}
		if u.Name == subject { // deleting the subject would close the connection under test
			remove = &native.Heartbeat{}
		}
		add(remove, &native.UserPut{Name: u.Name, Tags: u.Tags, Algorithm: u.Algorithm, Hash: u.Hash})
	}
	for _, p := range m.Permissions() {
		add(&native.PermissionDelete{Vhost: p.Vhost, User: p.User},
			&native.PermissionPut{Vhost: p.Vhost, User: p.User, Configure: p.Configure, Write: p.Write, Read: p.Read})
	}
	for _, p := range m.TopicPermissions() {
		add(&native.TopicPermissionDelete{Vhost: p.Vhost, User: p.User, Exchange: p.Exchange},
			&native.TopicPermissionPut{Vhost: p.Vhost, User: p.User, Exchange: p.Exchange, Write: p.Write, Read: p.Read})
	}
	v, _ := m.Vhost(home)
	for _, user := range append(m.LimitedUsers(), "") {
		limits := m.UserLimits(user)
		if user == "" {
			limits = m.VhostLimits(v.Number)
		}
		for name, value := range limits.All {
			add(&native.LimitPut{User: user, Name: name, Value: -1}, &native.LimitPut{User: user, Name: name, Value: value})
		}
	}
	for _, operator := range []bool{false, true} {
		for _, p := range m.Policies(v.Number, operator) {
			add(&native.PolicyDelete{Operator: operator, Name: p.Name}, &native.PolicyPut{Operator: operator,
				Name: p.Name, Pattern: p.Pattern, ApplyTo: p.ApplyTo, Priority: p.Priority, Definition: p.Definition})
		}
	}
	for _, e := range m.Exchanges(v.Number) {
		add(&native.ExchangeDelete{Name: e.Name},
			&native.ExchangeDeclare{Name: e.Name, Kind: e.Type, Durable: e.Durable, Arguments: e.Arguments})
	}
	for _, q := range m.Queues(v.Number) {
		create := []native.Frame{&native.QueueDeclare{Name: q.Name, Durable: q.Durable, Arguments: q.Arguments}}
		for range q.Messages {
			create = append(create, deadLetter(q.Name))
		}
		add(&native.QueueDelete{Name: q.Name}, create...)
		for _, cursor := range m.Cursors(q.Number) { // the native protocol removes one only with its stream
			add(&native.QueueDelete{Name: q.Name},
				&native.Consume{Queue: q.Name, Arguments: table(amqp091.Map{"x-stream-cursor": cursor.Name})})
		}
	}
	for _, b := range m.Bindings(v.Number) {
		binding := native.Binding{DestinationKind: uint8(b.Kind), Destination: b.Destination,
			Exchange: b.Source, BindingKey: b.Key}
		add(&native.Unbind{Binding: binding}, &native.Bind{Binding: binding})
	}
	s.totals = m.Totals()
	s.totals.IndexBytes, s.totals.IndexPagedBytes = 0, 0 // not replicated
	return s
}

// without returns the objects of s that other lacks.
func (s state) without(other state) (list []object) {
	for _, o := range s.objects {
		if !slices.ContainsFunc(other.objects, func(p object) bool { return p.key == o.key }) {
			list = append(list, o)
		}
	}
	return list
}

// changesSince describes how s differs from an earlier state. It returns "" if they are equal.
func (s state) changesSince(earlier state) string {
	var b strings.Builder
	for _, o := range s.without(earlier) {
		b.WriteString("\n\t+ " + o.String())
	}
	for _, o := range earlier.without(s) {
		b.WriteString("\n\t- " + o.String())
	}
	if s.totals != earlier.totals {
		fmt.Fprintf(&b, "\n\t- %+v\n\t+ %+v", earlier.totals, s.totals)
	}
	return b.String()
}

// restore turns the current state, now, into one that has the wanted objects, and returns it.
func (c *testCluster) restore(now, wanted state) state {
	c.t.Helper()
	if extra := now.without(wanted); extra != nil {
		for _, o := range slices.Backward(extra) {
			c.administer(o.remove)
		}
		now = c.state()
	}
	if missing := wanted.without(now); missing != nil {
		for _, o := range missing {
			c.administer(o.create...)
		}
		now = c.state()
	}
	return now
}

// messages returns the number of messages in a queue of the vhost home, including unacknowledged
// ones.
func (c *testCluster) messages(queue string) uint64 {
	v, _ := c.leader.Machine().Vhost(home)
	q, _ := c.leader.Machine().Queue(v.Number, queue)
	return q.Messages
}
