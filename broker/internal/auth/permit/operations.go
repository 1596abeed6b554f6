package permit

import (
	"cmp"
	"slices"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/auth/webservice"
	"github.com/warrenmq/warren/broker/internal/format/failure"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/mqtt/topic"
)

// Require returns an AccessRefused error unless the user has a role. The CLI matches its end.
func Require(user *auth.Principal, role auth.Role) error {
	if user.Is(role) {
		return nil
	}
	return failure.Errorf(fsm.AccessRefused, "ACCESS_REFUSED - user '%s' does not have the %s tag", user.Name, role)
}

// Require checks that the user has a role.
func (c *Checker) Require(role auth.Role) error { return Require(c.Access().Principal, role) }

func refuseResource(user, vhost string, p auth.Permission, kind, name string) error {
	return failure.Errorf(fsm.AccessRefused,
		"ACCESS_REFUSED - access to %s '%s' in vhost '%s' refused for user '%s': no %s permission",
		kind, name, vhost, user, p)
}

// refuseTopic's wording is protocol: federation links match its start.
func refuseTopic(user, vhost string, p auth.Permission, exchange, key string) error {
	return failure.Errorf(fsm.AccessRefused,
		"ACCESS_REFUSED - access to topic '%s' in exchange '%s' in vhost '%s' refused for user '%s': no %s permission",
		key, exchange, vhost, user, p)
}

func (c *Checker) resource(p auth.Permission, kind, name string) error {
	a := c.Access()
	if a.Allows(p, name) {
		return nil
	}
	if c.UsesService() {
		if allowed, err := c.ask(a, func(service *webservice.Client, u *webservice.User) error {
			return service.Resource(c.env.Context, u, c.Vhost.Name, kind, name, p.String())
		}); allowed || err != nil {
			return err
		}
	}
	return refuseResource(c.User, c.Vhost.Name, p, kind, name)
}

// Queue checks a permission on a queue.
func (c *Checker) Queue(p auth.Permission, name string) error { return c.resource(p, "queue", name) }

// Exchange checks a permission on an exchange.
func (c *Checker) Exchange(p auth.Permission, name string) error {
	return c.resource(p, "exchange", auth.ExchangeName(name))
}

// Topic checks a routing or binding key. Only exchanges that route by topic restrict keys. So
// does an exchange that does not exist yet, since it may before the request is applied.
func (c *Checker) Topic(p auth.Permission, exchange, key string) error {
	a := c.Access()
	if !a.LimitsTopics(exchange) || a.AllowsTopic(p, exchange, key) {
		return nil
	}
	if e, found := c.FindExchange(exchange); found && !RoutesByTopic(&e) {
		return nil
	}
	if c.UsesService() {
		if allowed, err := c.ask(a, func(service *webservice.Client, u *webservice.User) error {
			return service.Topic(c.env.Context, u, c.Vhost.Name, exchange, p.String(), key)
		}); allowed || err != nil {
			return err
		}
	}
	return refuseTopic(c.User, c.Vhost.Name, p, exchange, key)
}

// RoutesByTopic reports whether topic permissions apply to an exchange.
func RoutesByTopic(e *fsm.ExchangeInfo) bool {
	if e.Type != "x-delayed-message" {
		return e.Type == "topic"
	}
	// The state machine routes by the first value, which may be a string or a byte array.
	v, _ := amqp091.Table(e.Arguments).Lookup("x-delayed-type")
	return string(v.Raw) == "topic"
}

// TextArguments returns every text value of an argument, since a table may repeat a name.
func TextArguments(arguments []byte, name string) (values []string) {
	for key, v := range amqp091.Table(arguments).All() {
		if text, ok := v.Text(); ok && string(key) == name {
			values = append(values, string(text))
		}
	}
	return values
}

// Routing checks that the user may send a message through an exchange, with its routing key
// and those in its CC and BCC headers.
func (c *Checker) Routing(exchange, key string, properties []byte) error {
	a := c.Access()
	if !a.AllowsPublish(exchange) {
		if err := c.Exchange(auth.Write, exchange); err != nil {
			return err
		}
	}
	if !a.LimitsTopics(exchange) {
		return nil
	}
	return eachKey(key, properties, func(key string) error { return c.Topic(auth.Write, exchange, key) })
}

// eachKey checks the keys in a message's CC and BCC headers and its routing key, until one is refused.
func eachKey(key string, properties []byte, check func(key string) error) error {
	for _, further := range fsm.RoutingKeysInHeaders(properties) {
		if err := check(further); err != nil {
			return err
		}
	}
	return check(key)
}

// Publish checks the route and the user_id property of a message.
func (c *Checker) Publish(exchange, key string, properties []byte) error {
	if !c.Held || !c.UsesService() {
		if err := c.Routing(exchange, key, properties); err != nil {
			return err
		}
	}
	// Consumers trust user_id because the broker has verified it.
	claimed, ok := amqp091.PropertyBytes(properties).Value(amqp091.PropertyUserID)
	if ok && string(claimed) != c.User && !auth.IsAlias(c.Identity(), claimed) && !c.Access().Is(auth.Impersonator) {
		return failure.Errorf(fsm.PreconditionFailed,
			"PRECONDITION_FAILED - user_id property set to '%s' but authenticated user was '%s'", claimed, c.User)
	}
	return nil
}

// Upload checks a part of a large body, whose exchange is not known yet.
func (c *Checker) Upload() error {
	if c.Access().Writes {
		return nil
	}
	return failure.Errorf(fsm.AccessRefused, "ACCESS_REFUSED - user '%s' has no write permission in vhost '%s'",
		c.User, c.Vhost.Name)
}

// QueueDeclaration also checks the dead-letter exchange, to which the queue will publish.
func (c *Checker) QueueDeclaration(name string, arguments []byte) error {
	if err := c.Queue(auth.Configure, name); err != nil {
		return err
	}
	for _, exchange := range TextArguments(arguments, "x-dead-letter-exchange") {
		if err := c.forwarding("queue", name, exchange); err != nil {
			return err
		}
		for _, key := range TextArguments(arguments, "x-dead-letter-routing-key") {
			if err := c.Topic(auth.Write, exchange, key); err != nil {
				return err
			}
		}
	}
	return nil
}

// forwarding checks that the user may pass the messages of a queue or an exchange to an exchange.
func (c *Checker) forwarding(kind, from, to string) error {
	if err := c.resource(auth.Read, kind, from); err != nil {
		return err
	}
	return c.Exchange(auth.Write, to)
}

// ExchangeDeclaration also checks the alternate exchange, to which the exchange will publish.
func (c *Checker) ExchangeDeclaration(name string, arguments []byte) error {
	if err := c.Exchange(auth.Configure, name); err != nil {
		return err
	}
	for _, alternate := range TextArguments(arguments, "alternate-exchange") {
		if err := c.forwarding("exchange", auth.ExchangeName(name), alternate); err != nil {
			return err
		}
	}
	return nil
}

// Binding checks the creation or removal of a binding.
func (c *Checker) Binding(kind fsm.DestinationKind, destination, source, key string) error {
	permitDestination := c.Queue
	if kind == fsm.ToExchange {
		permitDestination = c.Exchange
	}
	if err := permitDestination(auth.Write, destination); err != nil {
		return err
	}
	return c.BindingSource(source, key)
}

// BindingSource checks that the user may receive what an exchange routes by a binding key.
func (c *Checker) BindingSource(source, key string) error {
	if err := c.Exchange(auth.Read, source); err != nil {
		return err
	}
	return cmp.Or(c.Topic(auth.Read, source, key), c.permitEvents(source))
}

// Delayed checks that the user may read and delete the messages that an exchange delays. Those of the
// default exchange are for any queue. The caller also checks each message with MayReadKeys.
func (c *Checker) Delayed(exchange string) error {
	if err := c.Require(auth.Administrator); err != nil && exchange == "" {
		return err
	}
	return cmp.Or(c.Exchange(auth.Read, exchange), c.permitEvents(exchange))
}

// MayReadKeys reports whether the user's topic permissions cover all routing keys of a message.
func (c *Checker) MayReadKeys(exchange string, m *fsm.Message) bool {
	refused := func(key string) bool { return c.Topic(auth.Read, exchange, key) != nil }
	return !refused(m.RoutingKey) && !slices.ContainsFunc(fsm.RoutingKeysInHeaders(m.Properties), refused)
}

// permitEvents checks a binding from the event exchange, whose events concern every vhost.
func (c *Checker) permitEvents(source string) error {
	if source != fsm.EventExchange || c.Vhost.Name != fsm.EventVhost ||
		c.env.EventsWithoutTag || c.Access().Is(auth.Monitoring) {
		return nil
	}
	return failure.Errorf(fsm.AccessRefused, "ACCESS_REFUSED - exchange '%s' reveals all vhosts: give user '%s' "+
		"the monitoring tag, or start the nodes with --event-access permitted", source, c.User)
}

// Policy checks a change of a policy or an operator policy.
func (c *Checker) Policy(operator bool) error {
	if operator {
		return c.Require(auth.Administrator)
	}
	return c.Require(auth.Policymaker)
}

// Closing checks that the user may close the connections of the named user.
func (c *Checker) Closing(user string) error {
	if user == c.User {
		return c.Require(auth.Management)
	}
	return c.Require(auth.Administrator)
}

// MQTTSession checks that the user may resume a session, or else delete its queues.
func (c *Checker) MQTTSession(info *fsm.MQTTSessionInfo, resumes bool) (err error) {
	if info.Queue != "" {
		err = c.Queue(auth.Configure, info.Queue)
	}
	if resumes && err == nil && len(info.Former) >= fsm.MaxFormerMQTTSubscriptions && info.User != c.User {
		err = c.MQTTFilter("#") // the list may be incomplete, so any topic may be waiting
	}
	for i := 0; i < len(info.Former) && resumes && err == nil; i++ {
		err = c.MQTTFilter(info.Former[i].Filter)
	}
	for i := 0; i < len(info.Subscriptions) && err == nil; i++ {
		if filter := info.Subscriptions[i].Filter; resumes {
			err = c.MQTTFilter(filter)
		} else if topic.IsShared(filter) {
			err = c.Queue(auth.Configure, topic.Queue(c.MQTTID, filter))
		}
	}
	return err
}

// MQTTFilter checks a subscription.
func (c *Checker) MQTTFilter(filter string) error {
	queue := topic.Queue(c.MQTTID, filter)
	for _, p := range []auth.Permission{auth.Configure, auth.Read} {
		if err := c.Queue(p, queue); err != nil {
			return err
		}
	}
	return c.Binding(fsm.ToQueue, queue, topic.Exchange, topic.BindingKey(filter))
}

// MayReadTopics reports whether the user may still read the queue and the filters of an MQTT
// consumer. The tag of a shared subscription's consumer is its filter.
func (c *Checker) MayReadTopics(tag string) bool {
	refused := func(x fsm.MQTTSubscription) bool {
		return c.Topic(auth.Read, topic.Exchange, topic.BindingKey(x.Filter)) != nil
	}
	info := fsm.MQTTSessionInfo{Subscriptions: []fsm.MQTTSubscription{{Filter: tag}}}
	if !topic.IsShared(tag) {
		info, _ = c.env.Machine.MQTTSession(c.Vhost.Number, c.MQTTID)
	}
	return c.Access().Allows(auth.Read, topic.Queue(c.MQTTID, tag)) && c.Access().Allows(auth.Read, topic.Exchange) &&
		!slices.ContainsFunc(info.Subscriptions, refused) && !slices.ContainsFunc(info.Former, refused)
}
