package access

import (
	"fmt"
	"slices"

	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/native"
)

type permission int

const (
	configure permission = iota
	write
	read
)

// need is a permission on a queue or exchange, or a topic permission for a key.
type need struct {
	permission permission
	name       string
}

// generated stands for the name of a server-named queue.
const generated = "amq.gen-"

// request is one row of the matrix.
type request struct {
	name   string
	amqp   []amqp091.Method // nil if AMQP has no such request
	native []native.Frame   // nil if the native protocol has none

	needs  []need
	topics []need // keys that a topic permission must allow
	tag    string // the least tag that is needed

	// opcode names the command that the request proposes. If it is set, a permitted request must
	// change the state, and otherwise it must not.
	opcode     string
	mayChange  bool        // a permitted request may or may not change the state
	holds      bool        // delivery 1 was fetched while the user could read
	needsVhost bool        // without a vhost, a permitted request fails with NotFound
	userID     string      // the user-id property of a message
	refusal    native.Code // the code that even a permitted request gets
}

func both(name string, m amqp091.Method, f native.Frame, needs ...need) *request {
	return &request{name: name, amqp: []amqp091.Method{m}, native: []native.Frame{f}, needs: needs}
}

func onlyAMQP(name string, methods ...amqp091.Method) *request {
	return &request{name: name, amqp: methods}
}

func onlyNative(name string, frames ...native.Frame) *request {
	return &request{name: name, native: frames}
}

func (r *request) needing(needs ...need) *request { r.needs = append(r.needs, needs...); return r }
func (r *request) tagged(tag string) *request     { r.tag = tag; return r }
func (r *request) proposes(op string) *request    { r.opcode = op; return r }
func (r *request) changingOrNot() *request        { r.mayChange = true; return r }
func (r *request) holding() *request              { r.holds = true; return r }
func (r *request) inVhost() *request              { r.needsVhost = true; return r }
func (r *request) as(user string) *request        { r.userID = user; return r }

func (r *request) always(code native.Code) *request { r.refusal = code; return r }

func (r *request) keys(p permission, keys ...string) *request {
	for _, key := range keys {
		r.topics = append(r.topics, need{p, key})
	}
	return r
}

// requests returns all rows. Clients modify the frames, so each test needs its own.
func requests() []*request {
	return slices.Concat(queueRequests(), exchangeRequests(), bindingRequests(), publishRequests(),
		consumeRequests(), streamRequests(), channelRequests(), moveRequests(), administrationRequests(), listRequests())
}

// exchangeName returns the name under which an exchange is checked.
func exchangeName(exchange string) string {
	if exchange == "" {
		return "amq.default"
	}
	return exchange
}

func declareQueue(variant, name string, arguments []byte, needs ...need) *request {
	return both("declare a queue"+variant, &amqp091.QueueDeclare{Queue: name, Durable: true, Arguments: arguments},
		&native.QueueDeclare{Name: name, Durable: true, Arguments: arguments}, needs...)
}

func queueRequests() []*request {
	deadLettering := func(exchange, key string) *request {
		arguments := amqp091.Map{"x-dead-letter-exchange": exchange}
		if key != "" {
			arguments["x-dead-letter-routing-key"] = key
		}
		return declareQueue(fmt.Sprintf(" that dead-letters to %q with key %q", exchange, key), "new", table(arguments),
			need{configure, "new"}, need{read, "new"}, need{write, exchangeName(exchange)}).proposes("PutQueue")
	}
	return []*request{
		declareQueue("", "new", nil, need{configure, "new"}).proposes("PutQueue"),
		declareQueue(" that exists", "jobs", nil, need{configure, "jobs"}),
		declareQueue(" named by the server", "", nil, need{configure, generated}).proposes("PutQueue"),
		declareQueue(" with a reserved name", "amq.new", nil).always(native.AccessRefused),
		deadLettering("orders", ""),
		deadLettering("orders", "private.1"),
		deadLettering("", "done"),
		deadLettering("events", "sent.1").keys(write, "sent.1"),
		deadLettering("events", "private.1").keys(write, "private.1"),
		both("declare a queue passively", &amqp091.QueueDeclare{Queue: "jobs", Passive: true},
			&native.QueueDeclare{Name: "jobs", Passive: true}).inVhost(),
		both("declare a missing queue passively", &amqp091.QueueDeclare{Queue: "new", Passive: true},
			&native.QueueDeclare{Name: "new", Passive: true}).always(native.NotFound),
		both("delete a queue", &amqp091.QueueDelete{Queue: "jobs"}, &native.QueueDelete{Name: "jobs"},
			need{configure, "jobs"}).proposes("DeleteQueue"),
		both("delete a missing queue", &amqp091.QueueDelete{Queue: "new"}, &native.QueueDelete{Name: "new"},
			need{configure, "new"}),
		both("purge", &amqp091.QueuePurge{Queue: "jobs"}, &native.Purge{Name: "jobs"}, need{read, "jobs"}).proposes("Purge"),
		onlyAMQP("purge the last declared queue", &amqp091.QueueDeclare{Queue: "jobs", Passive: true},
			&amqp091.QueuePurge{}).needing(need{read, "jobs"}).proposes("Purge"),
		onlyAMQP("purge with a line break in the name", &amqp091.QueuePurge{Queue: "jo\nbs"}).
			needing(need{read, "jobs"}).proposes("Purge"),
	}
}

func declareExchange(variant, name string, arguments []byte, needs ...need) *request {
	return both("declare an exchange"+variant,
		&amqp091.ExchangeDeclare{Exchange: name, Type: "direct", Durable: true, Arguments: arguments},
		&native.ExchangeDeclare{Name: name, Kind: "direct", Durable: true, Arguments: arguments}, needs...)
}

func exchangeRequests() []*request {
	alternate := func(exchange string) *request {
		return declareExchange(fmt.Sprintf(" with the alternate %q", exchange), "new",
			table(amqp091.Map{"alternate-exchange": exchange}),
			need{configure, "new"}, need{read, "new"}, need{write, exchangeName(exchange)}).proposes("PutExchange")
	}
	remove := func(name string) *request {
		return both("delete the exchange "+name, &amqp091.ExchangeDelete{Exchange: name},
			&native.ExchangeDelete{Name: name}, need{configure, name})
	}
	return []*request{
		declareExchange("", "new", nil, need{configure, "new"}).proposes("PutExchange"),
		declareExchange(" that exists", "orders", nil, need{configure, "orders"}),
		declareExchange(" with a reserved name", "amq.new", nil).always(native.AccessRefused),
		alternate("sink"),
		alternate(""),
		both("declare an exchange passively", &amqp091.ExchangeDeclare{Exchange: "orders", Passive: true},
			&native.ExchangeDeclare{Name: "orders", Passive: true}).inVhost(),
		remove("sink").proposes("DeleteExchange"),
		remove("amq.topic").always(native.AccessRefused),
	}
}

func bindingRequests() []*request {
	row := func(verb string, b native.Binding, ofQueue, ofExchange amqp091.Method, f native.Frame) *request {
		m := ofQueue
		if b.DestinationKind == native.ToExchange {
			m = ofExchange
		}
		return both(fmt.Sprintf("%s %s and %q with key %q", verb, b.Destination, b.Exchange, b.BindingKey), m, f,
			need{write, b.Destination}, need{read, exchangeName(b.Exchange)})
	}
	bind := func(b native.Binding) *request {
		return row("bind", b, &amqp091.QueueBind{Queue: b.Destination, Exchange: b.Exchange, RoutingKey: b.BindingKey},
			&amqp091.ExchangeBind{Destination: b.Destination, Source: b.Exchange, RoutingKey: b.BindingKey},
			&native.Bind{Binding: b}).proposes("PutBinding")
	}
	unbind := func(b native.Binding) *request {
		return row("unbind", b, &amqp091.QueueUnbind{Queue: b.Destination, Exchange: b.Exchange, RoutingKey: b.BindingKey},
			&amqp091.ExchangeUnbind{Destination: b.Destination, Source: b.Exchange, RoutingKey: b.BindingKey},
			&native.Unbind{Binding: b}).proposes("DeleteBinding")
	}
	list := []*request{
		bind(toQueue("orders", "jobs", "private.1")),
		bind(toExchange("orders", "sink", "private.1")),
		bind(toQueue("", "jobs", "k")).always(native.AccessRefused),
		unbind(toQueue("orders", "done", "k")),
		unbind(toExchange("orders", "sink", "s")),
		unbind(toQueue("events", "done", "#")).keys(read, "#"),
		bind(toExchange("events", "sink", "#")).keys(read, "#"),
		bind(toQueue("later", "jobs", "#")).keys(read, "#"),
		bind(toQueue("later.bytes", "jobs", "#")).keys(read, "#"),
	}
	for _, key := range []string{"seen.*", "sent.*", home + ".*"} {
		list = append(list, bind(toQueue("events", "jobs", key)).keys(read, key))
	}
	return list
}

func amqpMessage(exchange, key string, properties, body []byte) message {
	return message{&amqp091.BasicPublish{Exchange: []byte(exchange), RoutingKey: []byte(key)}, properties, body}
}

func publish(variant, exchange, key string, p amqp091.Properties) *request {
	encoded, body := properties(p), []byte("body")
	return both(fmt.Sprintf("publish to %q with key %q%s", exchange, key, variant),
		amqpMessage(exchange, key, encoded, body),
		&native.Publish{Exchange: exchange, RoutingKey: key, Properties: encoded, Body: body},
		need{write, exchangeName(exchange)}).proposes("Publish").as(p.UserID)
}

// transaction turns publishes into one request that commits them together.
func transaction(publishes ...*request) *request {
	tx := &native.Tx{}
	r := both("commit", &amqp091.TxSelect{}, tx).proposes("Transaction")
	for _, p := range publishes {
		f := p.native[0].(*native.Publish)
		tx.Operations = append(tx.Operations, native.Operation{Kind: native.TypePublish, Exchange: f.Exchange,
			RoutingKey: f.RoutingKey, Properties: f.Properties, Body: f.Body})
		r.name, r.amqp = r.name+", "+p.name, append(r.amqp, p.amqp...)
		r.needs, r.topics, r.userID = append(r.needs, p.needs...), append(r.topics, p.topics...), p.userID
	}
	r.amqp = append(r.amqp, &amqp091.TxCommit{})
	return r
}

var largeBody = make([]byte, native.MaxInlineBody+1)

func publishRequests() []*request {
	var none amqp091.Properties
	mandatory := publish(", mandatory", "orders", "nowhere", none)
	mandatory.amqp[0].(message).Mandatory, mandatory.native[0].(*native.Publish).Mandatory = true, true

	confirmed := publish(", confirmed", "orders", "k", none)
	confirmed.amqp, confirmed.native = append([]amqp091.Method{&amqp091.ConfirmSelect{}}, confirmed.amqp...), nil

	// AMQP needs the real size for parts. A native client may send any body in parts.
	large := publish(", in parts", "orders", "k", none).proposes("BodyPart")
	large.amqp[0] = amqpMessage("orders", "k", nil, largeBody)
	large.native = []native.Frame{
		&native.BodyPart{Upload: 1, Total: 4, Bytes: []byte("bo")},
		&native.BodyPart{Upload: 1, Offset: 2, Total: 4, Bytes: []byte("dy")},
		&native.Publish{Exchange: "orders", RoutingKey: "k", Upload: 1},
	}

	reply := publish(", a direct reply", "", "amq.rabbitmq.reply-to.unknown", none).proposes("")

	copied := func(header, key string) *request {
		p := amqp091.Properties{Headers: amqp091.Map{header: []any{"sent.2", key}}}
		return publish(" and "+header+" "+key, "events", "sent.1", p).keys(write, "sent.1", key)
	}
	topic := func(exchange, key string) *request { return publish("", exchange, key, none).keys(write, key) }
	signed := func(user string) *request {
		return publish(" as "+user, "orders", "k", amqp091.Properties{UserID: user})
	}
	return []*request{
		publish("", "orders", "k", none), publish("", "", "done", none), publish("", "amq.direct", "k", none),
		publish("", "missing", "k", none).always(native.NotFound),
		mandatory, confirmed, large, reply, signed(subject), signed(defaultUser), signed(bystander),
		topic("events", "sent.1"), topic("events", "seen.1"), topic("events", ""),
		topic("events", subject+".1"), topic("events", "annxb.1"), topic("events", "{username}.1"),
		topic("later", "sent.1"), topic("later", "private.1"), topic("later.bytes", "private.1"),
		copied("CC", "sent.3"), copied("CC", "private.1"), copied("BCC", "private.1"),
		transaction(publish("", "orders", "k", none), publish("", "", "done", none)),
		transaction(topic("events", "sent.1"), copied("BCC", "private.1")),
		transaction(signed(bystander)),
		onlyAMQP("roll back a publish", &amqp091.TxSelect{}, amqpMessage("orders", "k", nil, nil), &amqp091.TxRollback{}).
			needing(need{write, "orders"}),
	}
}

func consumeRequests() []*request {
	jobs, first := need{read, "jobs"}, []native.Range{{From: 1, To: 1}}
	const replies = "amq.rabbitmq.reply-to"
	ackInTx := both("acknowledge in a transaction", &amqp091.TxSelect{},
		&native.Tx{Operations: []native.Operation{{Kind: native.TypeAck, Ranges: first}}})
	ackInTx.amqp = append(ackInTx.amqp, &amqp091.BasicAck{DeliveryTag: 1}, &amqp091.TxCommit{})
	return []*request{
		both("get", &amqp091.BasicGet{Queue: "jobs", NoAck: true},
			&native.Get{Queue: "jobs", AutoAck: true}, jobs).proposes("Settle"),
		both("get from a missing queue", &amqp091.BasicGet{Queue: "new"}, &native.Get{Queue: "new"},
			need{read, "new"}).always(native.NotFound),
		both("consume", &amqp091.BasicConsume{Queue: "jobs"}, &native.Consume{Queue: "jobs"}, jobs).changingOrNot(),
		onlyAMQP("consume direct replies", &amqp091.BasicConsume{Queue: replies, NoAck: true}),
		onlyAMQP("request a direct reply", &amqp091.BasicConsume{Queue: replies, NoAck: true},
			amqpMessage("orders", "k", properties(amqp091.Properties{ReplyTo: replies}), nil)).
			needing(need{write, "orders"}).proposes("Publish"),
		both("cancel", &amqp091.BasicCancel{ConsumerTag: "c"}, &native.Cancel{ConsumerTag: "c"}),
		both("ack", &amqp091.BasicAck{DeliveryTag: 1}, &native.Ack{Ranges: first}).holding().proposes("Settle"),
		both("nack", &amqp091.BasicNack{DeliveryTag: 1}, &native.Nack{Ranges: first}).holding().proposes("Settle"),
		onlyAMQP("reject", &amqp091.BasicReject{DeliveryTag: 1}).holding().proposes("Settle"),
		ackInTx.holding().proposes("Transaction"),
		onlyAMQP("recover", &amqp091.BasicRecover{Requeue: true}),
		onlyAMQP("recover asynchronously", &amqp091.BasicRecoverAsync{Requeue: true}),
		onlyNative("peek", &native.Peek{Queue: "jobs", Truncate: 100}).needing(jobs),
	}
}

// channelRequests returns the requests that every open connection may send.
func channelRequests() []*request {
	return []*request{
		both("qos", &amqp091.BasicQos{PrefetchCount: 1}, &native.Qos{PrefetchCount: 1}),
		both("update the secret", &amqp091.ConnectionUpdateSecret{NewSecret: "x"}, &native.UpdateSecret{Secret: "x"}),
		onlyAMQP("flow", &amqp091.ChannelFlow{Active: true}),
		onlyAMQP("request access", &amqp091.AccessRequest{}),
		onlyAMQP("select confirms", &amqp091.ConfirmSelect{}),
		onlyAMQP("empty transactions", &amqp091.TxSelect{}, &amqp091.TxCommit{}, &amqp091.TxRollback{}),
		onlyNative("heartbeat", &native.Heartbeat{}),
		onlyNative("cluster status", &native.ClusterStatusRequest{}),
	}
}

// moveRequests returns moves, which need what consuming and publishing again would need.
func moveRequests() (list []*request) {
	for _, dry := range []bool{false, true} {
		move := func(where string, m native.Move, needs ...need) *request {
			m.Queue, m.DryRun = "jobs", dry
			r := onlyNative(fmt.Sprintf("move to %s (dry run: %t)", where, dry), &m).
				needing(need{read, "jobs"}).needing(needs...)
			if !dry {
				r.opcode = "Move"
				if m.Target == native.MoveToNowhere {
					r.opcode = "DeleteMessages"
				}
			}
			list = append(list, r)
			return r
		}
		move("a queue", native.Move{Target: native.MoveToQueue, To: "done"}, need{write, "amq.default"})
		move("the first queue", native.Move{Target: native.MoveToFirstQueue}, need{write, "amq.default"})
		move("an exchange", native.Move{Target: native.MoveToExchange, To: "orders", RoutingKey: "k"}, need{write, "orders"})
		move("the default exchange", native.Move{Target: native.MoveToExchange, RoutingKey: "done"},
			need{write, "amq.default"})
		for _, key := range []string{"sent.1", "private.1"} {
			move("the topic "+key, native.Move{Target: native.MoveToExchange, To: "events", RoutingKey: key},
				need{write, "events"}).keys(write, key)
		}
		move("the first exchange", native.Move{Target: native.MoveToFirstExchange},
			need{write, "events"}).keys(write, "private.1")
		move("nowhere", native.Move{Target: native.MoveToNowhere})
	}
	return list
}

func administrationRequests() []*request {
	admin := func(name, opcode string, f native.Frame) *request {
		return onlyNative(name, f).tagged("administrator").proposes(opcode)
	}
	return []*request{
		admin("put a policy", "PutPolicy", putPolicy("new", false)).tagged("policymaker").inVhost(),
		admin("delete a policy", "DeletePolicy", &native.PolicyDelete{Name: "p"}).tagged("policymaker").inVhost(),
		admin("put an operator policy", "PutPolicy", putPolicy("new", true)).inVhost(),
		admin("delete an operator policy", "DeletePolicy", &native.PolicyDelete{Operator: true, Name: "op"}).inVhost(),
		admin("limit the vhost", "PutLimit", &native.LimitPut{Name: "max-queues", Value: 200}).inVhost(),
		admin("limit the vhost's connections", "PutLimit", &native.LimitPut{Name: "max-connections", Value: 200}).inVhost(),
		admin("limit a user", "PutLimit", &native.LimitPut{User: bystander, Name: "max-connections", Value: 200}),
		admin("limit the subject", "PutLimit", &native.LimitPut{User: subject, Name: "max-connections", Value: 200}),
		admin("put a vhost", "PutVhost", &native.VhostPut{Name: "new"}),
		admin("delete a vhost", "DeleteVhost", &native.VhostDelete{Name: "spare"}),
		admin("put a user", "PutUser", putUser("new", "administrator")),
		admin("tag the subject", "PutUser",
			&native.UserPut{Name: subject, Tags: []string{"administrator", "new"}, KeepPassword: true}),
		admin("delete a user", "DeleteUser", &native.UserDelete{Name: bystander}),
		admin("delete a missing user", "", &native.UserDelete{Name: "new"}).always(native.NotFound),
		admin("put a permission", "PutPermission", permitAll("spare", subject)),
		admin("delete a permission", "DeletePermission", &native.PermissionDelete{Vhost: home, User: bystander}),
		admin("put a topic permission", "PutTopicPermission",
			&native.TopicPermissionPut{Vhost: home, User: bystander, Exchange: "new", Write: "a", Read: "b"}),
		admin("delete a topic permission", "DeleteTopicPermission",
			&native.TopicPermissionDelete{Vhost: home, User: bystander, Exchange: "events"}),
	}
}

// listRequests covers who may ask for a list. lists_test.go covers what the lists reveal.
func listRequests() (list []*request) {
	for _, l := range listings {
		list = append(list, onlyNative("list "+l.kind, &native.List{Kind: l.kind}).tagged(l.tag))
	}
	return list
}
