package broker

import (
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// This file maps each operation to the permissions and tags that it needs, for all protocols. A
// Session method runs its check before it looks anything up, so a refusal does not reveal whether
// an object exists. docs/secure/security.md lists the same rules.

// require returns an AccessRefused error unless the user has a role.
func require(user *auth.Principal, role auth.Role) error {
	if user.Is(role) {
		return nil
	}
	return errorf(fsm.AccessRefused, "ACCESS_REFUSED - user '%s' does not have the %s tag", user.Name, role)
}

func (s *Session) require(role auth.Role) error { return require(s.access().Principal, role) }

func (s *Session) refuseResource(p auth.Permission, kind, name string) error {
	return errorf(fsm.AccessRefused,
		"ACCESS_REFUSED - access to %s '%s' in vhost '%s' refused for user '%s': no %s permission",
		kind, name, s.Vhost.Name, s.Client.User, p)
}

func (s *Session) permitQueue(p auth.Permission, name string) error {
	if s.access().Allows(p, name) {
		return nil
	}
	return s.refuseResource(p, "queue", name)
}

func (s *Session) permitExchange(p auth.Permission, name string) error {
	if name = auth.ExchangeName(name); s.access().Allows(p, name) {
		return nil
	}
	return s.refuseResource(p, "exchange", name)
}

// permitTopic checks a routing or binding key. Only exchanges that route by topic restrict keys. So
// does an exchange that does not exist yet, since it may before the request is applied.
func (s *Session) permitTopic(p auth.Permission, exchange, key string) error {
	if a := s.access(); !a.LimitsTopics(exchange) || a.AllowsTopic(p, exchange, key) {
		return nil
	}
	if e, found := s.FindExchange(exchange); found && !routesByTopic(&e) {
		return nil
	}
	return errorf(fsm.AccessRefused,
		"ACCESS_REFUSED - access to topic '%s' in exchange '%s' in vhost '%s' refused for user '%s': no %s permission",
		key, exchange, s.Vhost.Name, s.Client.User, p)
}

func routesByTopic(e *fsm.ExchangeInfo) bool {
	if e.Type != "x-delayed-message" {
		return e.Type == "topic"
	}
	// The state machine routes by the first value, which may be a string or a byte array.
	v, _ := amqp091.Table(e.Arguments).Lookup("x-delayed-type")
	return string(v.Raw) == "topic"
}

// textArguments returns every text value of an argument, since a table may repeat a name.
func textArguments(arguments []byte, name string) (values []string) {
	for key, v := range amqp091.Table(arguments).All() {
		if text, ok := v.Text(); ok && string(key) == name {
			values = append(values, string(text))
		}
	}
	return values
}

// permitRouting checks that the user may send a message through an exchange, with its routing key
// and those in its CC and BCC headers.
func (s *Session) permitRouting(exchange, key string, properties []byte) error {
	a := s.access()
	if !a.AllowsPublish(exchange) {
		return s.refuseResource(auth.Write, "exchange", auth.ExchangeName(exchange))
	}
	if !a.LimitsTopics(exchange) {
		return nil
	}
	for _, further := range fsm.RoutingKeysInHeaders(properties) {
		if err := s.permitTopic(auth.Write, exchange, further); err != nil {
			return err
		}
	}
	return s.permitTopic(auth.Write, exchange, key)
}

// PermitPublish returns an error unless the user may publish m. Publish, Submit and Commit refuse
// all their messages if one is not permitted, so a front end calls it to refuse a single message.
func (s *Session) PermitPublish(m *Publication) error {
	if err := s.permitRouting(m.Exchange, m.RoutingKey, m.Properties); err != nil {
		return err
	}
	// Consumers trust user_id because the broker has verified it.
	claimed, ok := amqp091.PropertyBytes(m.Properties).Value(amqp091.PropertyUserID)
	if ok && string(claimed) != s.Client.User && !s.impersonates() {
		return errorf(fsm.PreconditionFailed,
			"PRECONDITION_FAILED - user_id property set to '%s' but authenticated user was '%s'", claimed, s.Client.User)
	}
	return nil
}

func (s *Session) impersonates() bool { return s.access().Is(auth.Impersonator) }

// permitUpload checks a part of a large body, whose exchange is not known yet.
func (s *Session) permitUpload() error {
	if s.access().Writes {
		return nil
	}
	return errorf(fsm.AccessRefused, "ACCESS_REFUSED - user '%s' has no write permission in vhost '%s'",
		s.Client.User, s.Vhost.Name)
}

// permitQueueDeclaration also checks the dead-letter exchange, to which the queue will publish.
func (s *Session) permitQueueDeclaration(q *Queue) error {
	if err := s.permitQueue(auth.Configure, q.Name); err != nil {
		return err
	}
	for _, exchange := range textArguments(q.Arguments, "x-dead-letter-exchange") {
		if err := firstError(s.permitQueue(auth.Read, q.Name), s.permitExchange(auth.Write, exchange)); err != nil {
			return err
		}
		for _, key := range textArguments(q.Arguments, "x-dead-letter-routing-key") {
			if err := s.permitTopic(auth.Write, exchange, key); err != nil {
				return err
			}
		}
	}
	return nil
}

// permitExchangeDeclaration also checks the alternate exchange, to which the exchange will publish.
func (s *Session) permitExchangeDeclaration(e *Exchange) error {
	if err := s.permitExchange(auth.Configure, e.Name); err != nil {
		return err
	}
	for _, alternate := range textArguments(e.Arguments, "alternate-exchange") {
		if err := firstError(s.permitExchange(auth.Read, e.Name), s.permitExchange(auth.Write, alternate)); err != nil {
			return err
		}
	}
	return nil
}

func (s *Session) permitBinding(b *Binding) error {
	permitDestination := s.permitQueue
	if b.Kind == fsm.ToExchange {
		permitDestination = s.permitExchange
	}
	return firstError(permitDestination(auth.Write, b.Destination), s.permitExchange(auth.Read, b.Source),
		s.permitTopic(auth.Read, b.Source, b.Key), s.permitEvents(b.Source))
}

// permitMove requires what consuming the messages and publishing them again would. The exchanges
// that dead letters return to are checked for each message.
func (s *Session) permitMove(m *Move) error {
	if err := s.permitQueue(auth.Read, m.Queue); err != nil {
		return err
	}
	switch m.Target {
	case TargetQueue, TargetFirstQueue:
		return s.permitExchange(auth.Write, "")
	case TargetExchange:
		return s.permitRouting(m.To, m.Key, nil)
	}
	return nil
}

func (s *Session) permitPolicy(operator bool) error {
	if operator {
		return s.require(auth.Administrator)
	}
	return s.require(auth.Policymaker)
}

// PermitStatus is Broker.PermitStatus for the session's user.
func (s *Session) PermitStatus() error {
	return s.control.permitStatus(s.rights.identity.Load())
}

func firstError(errs ...error) error {
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}
