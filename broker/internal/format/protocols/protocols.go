// Package protocols is the table of the ways in which clients reach the broker. Code that treats
// protocols differently reads a column of this table, and never compares names.
//
// A new protocol needs a constant and its row. Its front end passes Protocol.Name in broker.Client
// and auth.Login.
package protocols

import "cmp"

// Protocol identifies a row of the table.
type Protocol uint8

// The protocols. The first three numbers are released, as the indexes of census.Broker's arrays.
const (
	AMQP091 Protocol = iota
	Native
	HTTP
	Direct  // the local end of a shovel
	Unknown // any other name, which a program that embeds the broker may use
	AMQP10
	MQTT311 // also MQTT 3.1
	MQTT5
	STOMP10
	STOMP11
	STOMP12
	Stream // RabbitMQ's binary protocol for streams

	Count // the number of protocols
)

var table = [Count]struct {
	name      string
	label     string // "" counts the protocol as AMQP091, as RabbitMQ does
	eventName string // "" if it equals name

	auditsDeletions         bool
	refusesIgnoredArguments bool
	logsInBeforeReplay      bool
	logsInPerRequest        bool
	showsConsumers          bool
	retriesSlowLogins       bool
	hasLinks                bool
	namesFullQueues         bool
	alwaysConfirms          bool
	onlyForwards            bool
	administers             bool
	closesOnRenewalError    bool
	readsLocally            bool
}{
	AMQP091: {name: "AMQP 0-9-1", label: "amqp091", eventName: "{0,9,1}", closesOnRenewalError: true},
	Native: {name: "native", label: "native", auditsDeletions: true, refusesIgnoredArguments: true, logsInBeforeReplay: true, retriesSlowLogins: true,
		alwaysConfirms: true, administers: true},
	HTTP:    {name: "HTTP", label: "http", auditsDeletions: true, logsInPerRequest: true, alwaysConfirms: true, administers: true},
	Direct:  {name: "Direct 0-9-1", auditsDeletions: true, showsConsumers: true, onlyForwards: true},
	Unknown: {auditsDeletions: true},
	AMQP10:  {name: "AMQP 1-0", label: "amqp10", eventName: "{1,0}", hasLinks: true, namesFullQueues: true},
	MQTT311: {name: "MQTT 3-1-1", label: "mqtt311", eventName: "{'MQTT',{3,1,1}}"},
	MQTT5:   {name: "MQTT 5-0", label: "mqtt50", eventName: "{'MQTT',{5,0}}"},
	STOMP10: {name: "STOMP 1.0", label: "stomp", eventName: `{'STOMP',"1.0"}`, namesFullQueues: true},
	STOMP11: {name: "STOMP 1.1", label: "stomp", eventName: `{'STOMP',"1.1"}`, namesFullQueues: true},
	STOMP12: {name: "STOMP 1.2", label: "stomp", eventName: `{'STOMP',"1.2"}`, namesFullQueues: true},
	Stream:  {name: "stream", label: "stream", auditsDeletions: true, alwaysConfirms: true, readsLocally: true},
}

// Named returns the protocol with the given Name, or Unknown.
func Named(name string) Protocol {
	for p := range Count {
		if table[p].name == name {
			return p
		}
	}
	return Unknown
}

// EventName returns how events spell a protocol's Name. It returns an unknown name unchanged.
func EventName(name string) string { return cmp.Or(table[Named(name)].eventName, name) }

// Name returns the protocol's name in listings, the audit log and messages between nodes.
func (p Protocol) Name() string { return table[p].name }

// Label returns the value of the metric label "protocol", or "" if p has no series of its own.
func (p Protocol) Label() string { return table[p].label }

// IsMQTT reports whether p is a version of MQTT.
func (p Protocol) IsMQTT() bool { return p == MQTT311 || p == MQTT5 }

// IsSTOMP reports whether p is a version of STOMP.
func (p Protocol) IsSTOMP() bool { return STOMP10 <= p && p <= STOMP12 }

// LoginsCountAs returns the protocol whose metrics include p's logins.
func (p Protocol) LoginsCountAs() Protocol {
	switch {
	case p.Label() == "":
		return AMQP091
	case p.IsSTOMP():
		return STOMP12
	}
	return p
}

// TrafficCountsAs returns the protocol whose metrics include p's sessions and messages. As in
// RabbitMQ, a protocol without connections has no such metrics of its own.
func (p Protocol) TrafficCountsAs() Protocol {
	if p.LogsInPerRequest() {
		return AMQP091
	}
	return p.LoginsCountAs()
}

// AuditsDeletions reports whether deleting or purging a queue or exchange is audited. It is false
// for protocols whose clients do that routinely.
func (p Protocol) AuditsDeletions() bool { return table[p].auditsDeletions }

// RefusesIgnoredArguments reports whether a queue argument without effect is an error. Clients that
// were written for RabbitMQ expect it to be accepted.
func (p Protocol) RefusesIgnoredArguments() bool { return table[p].refusesIgnoredArguments }

// AlwaysConfirms reports whether a client is told the outcome of every publish.
func (p Protocol) AlwaysConfirms() bool { return table[p].alwaysConfirms }

// NamesFullQueues reports whether a publisher is told which queue has refused its message.
func (p Protocol) NamesFullQueues() bool { return table[p].namesFullQueues }

// LogsInBeforeReplay reports whether a node accepts logins while its users may be outdated, so that
// a client can ask why there is no leader. That is safe only if the client gets no session before
// the leader has checked it.
func (p Protocol) LogsInBeforeReplay() bool { return table[p].logsInBeforeReplay }

// LogsInPerRequest reports whether every request is a login, because there are no connections.
func (p Protocol) LogsInPerRequest() bool { return table[p].logsInPerRequest }

// RetriesSlowLogins reports whether p's clients abandon a handshake after 2 s, and try again.
func (p Protocol) RetriesSlowLogins() bool { return table[p].retriesSlowLogins }

// ShowsConsumers reports whether every user who manages a vhost sees p's consumers in it.
func (p Protocol) ShowsConsumers() bool { return table[p].showsConsumers }

// HasLinks reports whether p's channels are sessions with links, which the client's node can list.
func (p Protocol) HasLinks() bool { return table[p].hasLinks }

// SubscribesToExchanges reports whether p's front end may set link.SubscriptionArgument.
func (p Protocol) SubscribesToExchanges() bool { return p == AMQP10 || p.IsSTOMP() }

// OnlyForwards reports whether the protocol's clients show their deliveries to no application.
func (p Protocol) OnlyForwards() bool { return table[p].onlyForwards }

// Administers reports whether clients can manage users and the cluster with the protocol.
func (p Protocol) Administers() bool { return table[p].administers }

// ClosesOnRenewalError reports whether the protocol can refuse a new token only by closing the connection.
func (p Protocol) ClosesOnRenewalError() bool { return table[p].closesOnRenewalError }

// ReadsLocally reports whether p's consumers read their own node's files, and get no deliveries from the
// leader.
func (p Protocol) ReadsLocally() bool { return table[p].readsLocally }
