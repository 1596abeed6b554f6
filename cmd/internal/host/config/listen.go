package config

import (
	"strings"

	"github.com/warrenmq/warren/broker/server"
)

// closedPort is the keyword for --amqp-addr, --amqps-addr and --http-addr that opens no port.
const closedPort = "none"

func isClosed(address string) bool { return strings.EqualFold(address, closedPort) }

// listenAddress returns an address as the server takes it.
func listenAddress(address string) string {
	if isClosed(address) {
		return ""
	}
	return address
}

// ParseListeners converts the items of --listen. The result is nil if there are none.
func ParseListeners(items []string) (list []server.Listener) {
	for _, item := range items {
		if protocol, address, _ := strings.Cut(item, "="); strings.TrimSpace(item) != "" {
			list = append(list, server.Listener{Protocol: strings.ToLower(strings.TrimSpace(protocol)), Addr: strings.TrimSpace(address)})
		}
	}
	return list
}

func (s *Serve) checkListeners(c *check) {
	c.count("amqp-max-connections", s.AMQPMaxConnections, 0, 1<<30)
	for _, l := range ParseListeners(s.Listen) {
		if err := l.Check(s.clientTLS()); err != nil {
			c.add("listen", "%v", err)
		} else if _, _, err := splitAddress(l.Addr); err != nil {
			c.add("listen", "the address %q for %s: %v", l.Addr, l.Protocol, err)
		}
	}
}
