package management

import (
	"net/http"
	"strings"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/stats/listing"
	"github.com/warrenmq/warren/broker/internal/stats/traffic"
	"github.com/warrenmq/warren/fsm"
)

// defaultExchange stands for the nameless default exchange in request paths.
const defaultExchange = "amq.default"

func exchangeName(segment string) string {
	if segment == defaultExchange {
		return ""
	}
	return segment
}

func (c *call) exchangeObject(v fsm.VhostInfo, x *fsm.ExchangeInfo) object {
	return object{"name": x.Name, "vhost": x.Vhost, "type": x.Type, "durable": x.Durable, "auto_delete": x.AutoDelete,
		"internal": x.Internal, "arguments": fromTable(x.Arguments), "policy": orNull(x.Policy), "operator_policy": orNull(x.OperatorPolicy),
		"effective_policy_definition": fromTable(x.Definition), "messages_delayed": c.inspection.DelayedBy(v, x.Name),
		"messages_scheduled": c.inspection.ScheduledThrough(v, x.Name)}
}

// exchangeRow is an exchange and its vhost.
type exchangeRow struct {
	fsm.ExchangeInfo
	vhost fsm.VhostInfo
}

func (c *call) exchangeList(vhosts []fsm.VhostInfo) error {
	list := c.inspection.ListExchanges
	if queryFlag(c.r.URL.Query(), "hide_builtin") {
		list = c.inspection.ListDeclaredExchanges
	}
	return listResponse[exchangeRow]{
		parts: perVhost(vhosts, func(v fsm.VhostInfo) fsm.Listing[exchangeRow] {
			return listing.Map(list(v), func(x fsm.ExchangeInfo) exchangeRow { return exchangeRow{x, v} })
		}),
		sortedBy: "name",
		name:     func(x *exchangeRow) string { return x.Name },
		matches:  func(x *exchangeRow, match matcher) bool { return match.anyOf(x.Name) },
		key:      c.exchangeSortKey,
		item:     func(x *exchangeRow) object { return c.exchangeObject(x.vhost, &x.ExchangeInfo) },
		complete: func(x *exchangeRow, o object) error { return c.addExchangeStatistics(o, x.vhost, x.Name) },
	}.respond(c)
}

// exchangeSortKey is the listResponse.key of exchanges. It covers the type, the counters and the
// rates.
func (c *call) exchangeSortKey(field string) func(*exchangeRow) sortKey {
	switch {
	case field == "type":
		return func(x *exchangeRow) sortKey { return textKey(x.Type) }
	case strings.HasPrefix(field, "message_stats.") && !c.figureWriter.disabled:
		report := func(x *exchangeRow) *traffic.Report { return c.inspection.ExchangeTraffic(x.vhost, x.Name) }
		return figureKey(field, report, exchangeFigures)
	}
	return nil
}

func (c *call) exchanges() error { return c.exchangeList(c.inspection.Vhosts()) }

func (c *call) vhostExchanges() error {
	v, err := c.lookupVhost(c.args[0])
	if err != nil {
		return err
	}
	return c.exchangeList([]fsm.VhostInfo{v})
}

// lookupExchange returns the exchange named in the request path.
func (c *call) lookupExchange() (fsm.VhostInfo, fsm.ExchangeInfo, error) {
	v, err := c.lookupVhost(c.args[0])
	if err != nil {
		return v, fsm.ExchangeInfo{}, err
	}
	x, ok := c.inspection.Exchange(v, exchangeName(c.args[1]))
	if !ok {
		return v, x, errNotFound
	}
	return v, x, nil
}

func (c *call) exchange() error {
	v, x, err := c.lookupExchange()
	if err != nil {
		return err
	}
	o := c.exchangeObject(v, &x)
	if err := c.addExchangeStatistics(o, v, x.Name); err != nil {
		return err
	}
	o["incoming"], o["outgoing"] = []object{}, []object{} // filled only in RabbitMQ's detailed rates mode
	return c.one(o)
}

func (c *call) putExchange() error {
	v, err := c.lookupVhost(c.args[0])
	if err != nil {
		return err
	}
	b, err := c.declaration("type", "durable", "auto_delete", "internal", "arguments")
	if err != nil {
		return err
	}
	x := broker.Exchange{Name: exchangeName(c.args[1])}
	if x.Kind, err = b.keyword("type", "direct"); err != nil {
		return err
	}
	for name, to := range map[string]*bool{"durable": &x.Durable, "auto_delete": &x.AutoDelete, "internal": &x.Internal} {
		if *to, err = b.flag(name); err != nil {
			return err
		}
	}
	if x.Arguments, err = b.arguments(); err != nil {
		return err
	}
	_, existed := c.inspection.Exchange(v, x.Name)
	return c.withSession(v.Name, func(s *broker.Session) error {
		if err := s.DeclareExchange(c.ctx, x); err != nil {
			return err
		}
		c.warn(c.declared(v, x.Arguments).ExchangeWarnings()...)
		return c.put(existed)
	})
}

func (c *call) deleteExchange() error {
	v, x, err := c.lookupExchange()
	if err != nil {
		return err
	}
	return c.withSession(v.Name, func(s *broker.Session) error {
		if err := s.DeleteExchange(c.ctx, x.Name, queryFlag(c.r.URL.Query(), "if-unused")); err != nil {
			return err
		}
		return c.done(http.StatusNoContent)
	})
}
