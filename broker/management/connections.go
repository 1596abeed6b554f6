package management

import (
	"cmp"
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/limit/waits"
	"github.com/warrenmq/warren/broker/internal/stats/listing"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// closedByOperator is the close reason sent to a client if the request has no X-Reason header.
const closedByOperator = "Closed via management plugin"

// nodeOf returns the name of the node that holds a resumable connection, or else the leader's.
func (c *call) nodeOf(client *broker.Client) string {
	return c.Broker.NodeName(cmp.Or(client.Node, c.nodeID()))
}

func connection(r *broker.ConnectionRow, node string) object {
	host, port := splitHostPort(r.Client.Local)
	peerHost, peerPort := splitHostPort(r.Client.Peer)
	o := object{"name": r.Client.Label(), "user": r.Client.User, "vhost": r.Vhost, "node": node, "host": host, "port": port,
		"peer_host": peerHost, "peer_port": peerPort, "state": r.State, "protocol": r.Client.Protocol,
		"auth_mechanism": r.Client.Mechanism, "ssl": r.Client.TLS != "",
		"ssl_protocol": orNull(tlsProtocol(r.Client.TLS)), "ssl_cipher": orNull(r.Client.Cipher),
		"peer_cert_subject": orNull(r.Client.CertSubject), "peer_cert_issuer": orNull(r.Client.CertIssuer),
		"peer_cert_validity": orNull(r.Client.CertValidity),
		"channels":           r.Channels, "channel_max": r.Client.ChannelMax, "frame_max": r.Client.FrameMax,
		"timeout": int(r.Client.Heartbeat.Seconds()), "connected_at": r.Connected, "type": "network",
		"client_properties": fromTable(r.Client.Properties)}
	if r.Wait != "" {
		e := waits.Explain(r.Wait)
		o["wait"] = object{"reason": e.Name, "description": e.Description, "advice": e.Advice}
	}
	if id, found := amqp091.Table(r.Client.Properties).Lookup("container_id"); found { // of an AMQP 1.0 client
		o["container_id"] = string(id.Raw)
	}
	return withProvidedName(o, &r.Client)
}

// providedName returns the name that a client gave its connection, or "".
func providedName(c *broker.Client) string {
	name, _ := amqp091.Table(c.Properties).Lookup("connection_name")
	if text, ok := name.Text(); ok {
		return string(text)
	}
	return c.Name
}

// withProvidedName adds to o the name that a client gave its connection, if any, and returns o.
func withProvidedName(o object, c *broker.Client) object {
	if name := providedName(c); name != "" {
		o["user_provided_name"] = name
	}
	return o
}

// providedNameKey returns a listResponse.key for the field that holds the providedName of a row's client.
func providedNameKey[Row any](field string, client func(*Row) *broker.Client) func(string) func(*Row) sortKey {
	return func(sort string) func(*Row) sortKey {
		if sort != field {
			return nil
		}
		return func(r *Row) sortKey { return textKey(providedName(client(r))) }
	}
}

// matchesClient reports whether a search finds a connection by its names or its user.
func matchesClient(c *broker.Client, match matcher) bool {
	return match.anyOf(c.Label(), providedName(c), c.User)
}

// tlsProtocol converts a version such as "TLS 1.3" to RabbitMQ's spelling, "tlsv1.3".
func tlsProtocol(version string) string { return strings.Replace(version, "TLS ", "tlsv", 1) }

func splitHostPort(address string) (host string, port int) {
	host, text, err := net.SplitHostPort(address)
	if err != nil {
		return address, 0
	}
	port, _ = strconv.Atoi(text)
	return host, port
}

// connectionsWhere responds with the connections that keep selects.
func (c *call) connectionsWhere(keep broker.ConnectionFilter) error {
	return listResponse[broker.ConnectionRow]{
		parts:    onePart(c.inspection.ListConnections(keep)),
		name:     func(r *broker.ConnectionRow) string { return r.Client.Label() },
		matches:  func(r *broker.ConnectionRow, match matcher) bool { return matchesClient(&r.Client, match) },
		key:      providedNameKey("user_provided_name", func(r *broker.ConnectionRow) *broker.Client { return &r.Client }),
		item:     func(r *broker.ConnectionRow) object { return connection(r, c.nodeOf(&r.Client)) },
		complete: func(r *broker.ConnectionRow, o object) error { return c.addConnectionStatistics(o, r) },
	}.respond(c)
}

func (c *call) connections() error {
	return c.connectionsWhere(broker.AnyConnection)
}

func (c *call) userConnections() error {
	return c.connectionsWhere(broker.OfUser(c.args[0]))
}

func (c *call) vhostConnections() error {
	if _, err := c.lookupVhost(c.args[0]); err != nil {
		return err
	}
	return c.connectionsWhere(broker.InVhost(c.args[0]))
}

func (c *call) connection() error {
	rows := listing.Collect(c.inspection.ListConnections(broker.Named(c.args[0])))
	if len(rows) == 0 {
		return errNotFound
	}
	o := connection(&rows[0], c.nodeOf(&rows[0].Client))
	if err := c.addConnectionStatistics(o, &rows[0]); err != nil {
		return err
	}
	return c.one(o)
}

func (c *call) reason() string { return cmp.Or(c.r.Header.Get("X-Reason"), closedByOperator) }

func (c *call) closeConnection() error {
	return c.change(func(s *broker.Session) error { return s.CloseConnection(c.args[0], c.reason()) })
}

func (c *call) closeUserConnections() error {
	return c.change(func(s *broker.Session) error { return s.CloseConnectionsOf(c.args[0], c.reason()) })
}

func channelName(c *broker.Client, number uint32) string {
	return fmt.Sprintf("%s (%d)", c.Label(), number)
}

// peerDetails identifies a connection in the object of something that it owns.
func peerDetails(c *broker.Client) object {
	host, port := splitHostPort(c.Peer)
	return withProvidedName(object{"name": c.Label(), "peer_host": host, "peer_port": port}, c)
}

func channel(r *broker.ChannelRow, node string) object {
	return object{"name": channelName(&r.Client, r.Number), "number": r.Number, "node": node, "vhost": r.Vhost, "user": r.Client.User,
		"state": r.State, "connection_details": peerDetails(&r.Client),
		"messages_unconfirmed": r.Unconfirmed, "messages_uncommitted": r.Uncommitted,
		"consumer_count": r.Consumers, "prefetch_count": r.Prefetch, "global_prefetch_count": r.Limit,
		"messages_unacknowledged": r.Unacked, "acks_uncommitted": r.Held, "confirm": r.Confirm, "transactional": r.Transactional}
}

// channelsWhere responds with the channels of the connections that keep selects.
func (c *call) channelsWhere(keep broker.ConnectionFilter) error {
	name := func(r *broker.ChannelRow) string { return channelName(&r.Client, r.Number) }
	return listResponse[broker.ChannelRow]{
		parts: onePart(c.inspection.ListChannels(keep)),
		name:  name,
		matches: func(r *broker.ChannelRow, match matcher) bool {
			return match.anyOf(name(r), providedName(&r.Client), r.Client.User)
		},
		key: providedNameKey("connection_details.user_provided_name",
			func(r *broker.ChannelRow) *broker.Client { return &r.Client }),
		item:     func(r *broker.ChannelRow) object { return channel(r, c.nodeOf(&r.Client)) },
		complete: func(r *broker.ChannelRow, o object) error { return c.addChannelStatistics(o, r) },
	}.respond(c)
}

func (c *call) channels() error {
	return c.channelsWhere(broker.AnyConnection)
}

func (c *call) vhostChannels() error {
	if _, err := c.lookupVhost(c.args[0]); err != nil {
		return err
	}
	return c.channelsWhere(broker.InVhost(c.args[0]))
}

func (c *call) connectionChannels() error {
	return c.channelsWhere(broker.Named(c.args[0]))
}

func (c *call) channel() error {
	label := c.args[0][:max(strings.LastIndex(c.args[0], " ("), 0)]
	for row := range listing.All(c.inspection.ListChannels(broker.Named(label))) {
		if channelName(&row.Client, row.Number) == c.args[0] {
			o := channel(&row, c.nodeOf(&row.Client))
			if err := c.addChannelStatistics(o, &row); err != nil {
				return err
			}
			o["publishes"], o["deliveries"] = []object{}, []object{} // filled only in RabbitMQ's detailed rates mode
			o["consumer_details"] = c.consumerObjects(c.inspection.ListChannelConsumers(&row))
			return c.one(o)
		}
	}
	return errNotFound
}

func consumer(r *broker.ConsumerRow, node string) object {
	host, port := splitHostPort(r.Client.Peer)
	status := "up"
	if !r.Active {
		status = "waiting"
	} else if r.SingleActive {
		status = "single_active"
	}
	details := object{"name": channelName(&r.Client, r.Channel), "number": r.Channel, "connection_name": r.Client.Label(),
		"node": node, "peer_host": host, "peer_port": port, "user": r.Client.User, "vhost": r.Vhost}
	o := object{"consumer_tag": r.Tag, "queue": object{"name": r.Queue, "vhost": r.Vhost},
		"channel_details": withProvidedName(details, &r.Client), "messages_unacknowledged": r.Unacked,
		"ack_required": !r.AutoAck, "exclusive": r.Exclusive, "active": r.Active, "activity_status": status,
		"prefetch_count": r.Prefetch, "arguments": fromTable(r.Arguments), "consumer_timeout": max(r.Timeout, 0).Milliseconds()}
	if r.Stream != nil {
		o["stream"] = progressObject(r.Stream)
	}
	return o
}

func (c *call) consumerObjects(rows fsm.Listing[broker.ConsumerRow]) []object {
	items := []object{}
	for row := range listing.All(rows) {
		items = append(items, consumer(&row, c.nodeOf(&row.Client)))
	}
	return items
}

// listConsumers responds with the consumers of the connections that keep selects.
func (c *call) listConsumers(keep broker.ConnectionFilter) error {
	return listResponse[broker.ConsumerRow]{
		parts: onePart(c.inspection.ListConsumers(keep)),
		matches: func(r *broker.ConsumerRow, match matcher) bool {
			return match.anyOf(r.Tag, r.Queue) || matchesClient(&r.Client, match)
		},
		key: func(field string) func(*broker.ConsumerRow) sortKey {
			if field != "queue.name" {
				return nil
			}
			return func(r *broker.ConsumerRow) sortKey { return textKey(r.Queue) }
		},
		item: func(r *broker.ConsumerRow) object { return consumer(r, c.nodeOf(&r.Client)) },
	}.respond(c)
}

func (c *call) consumers() error {
	return c.listConsumers(broker.AnyConnection)
}

func (c *call) vhostConsumers() error {
	if _, err := c.lookupVhost(c.args[0]); err != nil {
		return err
	}
	return c.listConsumers(broker.InVhost(c.args[0]))
}
