package management

import (
	"cmp"
	"encoding/json"
	"errors"
	"strconv"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/format/protocols"
	"github.com/warrenmq/warren/broker/internal/stats/listing"
)

// connectionSessions lists the sessions and links of an AMQP 1.0 connection.
func (c *call) connectionSessions() error {
	rows := listing.Collect(c.inspection.ListConnections(broker.Named(c.args[0])))
	if len(rows) == 0 || c.Node.Sessions == nil {
		return errNotFound
	}
	client := &rows[0].Client
	if !protocols.Named(client.Protocol).HasLinks() {
		return badRequest("only AMQP 1.0 connections have sessions; list this connection's channels instead")
	}
	if err := c.acquire(sessionsSlot); err != nil {
		return err
	}
	var sessions []map[string]json.RawMessage
	node := cmp.Or(client.Node, c.nodeID())
	report, err := c.Node.Sessions(c.ctx, node, client.Label(), client.User)
	if err == nil {
		err = json.Unmarshal(report, &sessions)
	}
	switch {
	case errors.Is(err, errors.ErrUnsupported):
		return unavailable("node " + node + " has the connection, and must be upgraded to report its sessions")
	case err != nil: // its text may have addresses that the user must not see
		c.Logger.Debug("failed to fetch AMQP 1.0 sessions", "node", node, "error", err)
		return unavailable("node " + node + " has the connection, and did not answer; try again")
	case sessions == nil: // the connection has just closed
		return errNotFound
	}
	return objectList(sessions, amqp10SessionObject).respond(c)
}

// amqp10SessionObject decodes the numbers, by which a list can be sorted. The links stay encoded.
func amqp10SessionObject(fields *map[string]json.RawMessage) object {
	o := object{}
	for name, text := range *fields {
		o[name] = text
		if text[0] == '[' {
			continue
		}
		if n, err := strconv.ParseUint(string(text), 10, 64); err == nil {
			o[name] = n
		}
	}
	return o
}
