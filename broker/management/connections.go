package management

import (
	"cmp"
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// closedByOperator is the close reason sent to a client if the request has no X-Reason header.
const closedByOperator = "Closed via management plugin"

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
	name, _ := amqp091.Table(r.Client.Properties).Lookup("connection_name")
	if text, ok := name.Text(); ok {
		o["user_provided_name"] = string(text)
	} else if r.Client.Name != "" {
		o["user_provided_name"] = r.Client.Name
	}
	return o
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

// connectionsWhere responds with the connections that satisfy keep.
func (c *call) connectionsWhere(keep func(*broker.ConnectionRow) bool) error {
	rows := c.inspection.Connections()
	items := []object{}
	for i := range rows {
		if keep(&rows[i]) {
			o := connection(&rows[i], c.nodeName())
			if err := c.addConnectionStatistics(o, &rows[i]); err != nil {
				return err
			}
			items = append(items, o)
		}
	}
	return c.list(items)
}

func (c *call) connections() error {
	return c.connectionsWhere(func(*broker.ConnectionRow) bool { return true })
}

func (c *call) userConnections() error {
	return c.connectionsWhere(func(r *broker.ConnectionRow) bool { return r.Client.User == c.args[0] })
}

func (c *call) vhostConnections() error {
	if _, err := c.lookupVhost(c.args[0]); err != nil {
		return err
	}
	return c.connectionsWhere(func(r *broker.ConnectionRow) bool { return r.Vhost == c.args[0] })
}

func (c *call) connection() error {
	rows := c.inspection.Connections()
	for i := range rows {
		if rows[i].Client.Label() == c.args[0] || rows[i].Name == c.args[0] {
			o := connection(&rows[i], c.nodeName())
			if err := c.addConnectionStatistics(o, &rows[i]); err != nil {
				return err
			}
			return c.one(o)
		}
	}
	return errNotFound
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
	return object{"name": c.Label(), "peer_host": host, "peer_port": port}
}

func channel(r *broker.ChannelRow, node string) object {
	return object{"name": channelName(&r.Client, r.Number), "number": r.Number, "node": node, "vhost": r.Vhost, "user": r.Client.User,
		"state": r.State, "connection_details": peerDetails(&r.Client),
		"messages_unconfirmed": r.Unconfirmed, "messages_uncommitted": r.Uncommitted,
		"consumer_count": r.Consumers, "prefetch_count": r.Prefetch, "global_prefetch_count": r.Limit,
		"messages_unacknowledged": r.Unacked, "acks_uncommitted": r.Held, "confirm": r.Confirm, "transactional": r.Transactional}
}

// channelsWhere responds with the channels that satisfy keep.
func (c *call) channelsWhere(keep func(*broker.ChannelRow) bool) error {
	rows := c.inspection.Channels()
	items := []object{}
	for i := range rows {
		if keep(&rows[i]) {
			o := channel(&rows[i], c.nodeName())
			if err := c.addChannelStatistics(o, &rows[i]); err != nil {
				return err
			}
			items = append(items, o)
		}
	}
	return c.list(items)
}

func (c *call) channels() error {
	return c.channelsWhere(func(*broker.ChannelRow) bool { return true })
}

func (c *call) vhostChannels() error {
	if _, err := c.lookupVhost(c.args[0]); err != nil {
		return err
	}
	return c.channelsWhere(func(r *broker.ChannelRow) bool { return r.Vhost == c.args[0] })
}

func (c *call) connectionChannels() error {
	return c.channelsWhere(func(r *broker.ChannelRow) bool { return r.Client.Label() == c.args[0] || r.Session == c.args[0] })
}

func (c *call) channel() error {
	rows := c.inspection.Channels()
	for i := range rows {
		if channelName(&rows[i].Client, rows[i].Number) == c.args[0] {
			o := channel(&rows[i], c.nodeName())
			if err := c.addChannelStatistics(o, &rows[i]); err != nil {
				return err
			}
			o["publishes"], o["deliveries"] = []object{}, []object{} // filled only in RabbitMQ's detailed rates mode
			o["consumer_details"] = c.consumersWhere(func(r *broker.ConsumerRow) bool {
				return r.Session == rows[i].Session && r.Channel == rows[i].Number
			})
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
	o := object{"consumer_tag": r.Tag, "queue": object{"name": r.Queue, "vhost": r.Vhost},
		"channel_details": object{"name": channelName(&r.Client, r.Channel), "number": r.Channel, "connection_name": r.Client.Label(),
			"node": node, "peer_host": host, "peer_port": port, "user": r.Client.User, "vhost": r.Vhost},
		"ack_required": !r.AutoAck, "exclusive": r.Exclusive, "active": r.Active, "activity_status": status,
		"prefetch_count": r.Prefetch, "arguments": fromTable(r.Arguments)}
	if r.Timeout > 0 {
		o["consumer_timeout"] = r.Timeout.Milliseconds()
	}
	return o
}

func (c *call) consumersWhere(keep func(*broker.ConsumerRow) bool) []object {
	rows := c.inspection.Consumers()
	items := []object{}
	for i := range rows {
		if keep(&rows[i]) {
			items = append(items, consumer(&rows[i], c.nodeName()))
		}
	}
	return items
}

func (c *call) consumers() error {
	return c.list(c.consumersWhere(func(*broker.ConsumerRow) bool { return true }))
}

func (c *call) vhostConsumers() error {
	if _, err := c.lookupVhost(c.args[0]); err != nil {
		return err
	}
	return c.list(c.consumersWhere(func(r *broker.ConsumerRow) bool { return r.Vhost == c.args[0] }))
}
