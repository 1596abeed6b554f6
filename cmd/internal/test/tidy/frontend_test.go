package tidy

import (
	"go/token"
	"path"
	"slices"
	"testing"
)

// A protocol reaches the broker through frontend, and takes only value types from broker and fsm.
func TestProtocolsUseOnlyTheFrontEnd(t *testing.T) {
	const frontend = "broker/internal/frontend"
	exempt := []string{
		frontend + "/holder",
		frontend + "/guard",
		frontend + "/replica",
		"broker/amqp/amqptest",
		"broker/native",         // keeps its sessions on the leader
		"broker/relay",          // forwards bytes
		"broker/amqp/server.go", // has released signatures
	}
	forbidden := []string{"cluster", "holder", "link", "broker.Broker", "broker.Session", "broker.Channel",
		"broker.Inspection", "fsm.Machine"}
	for _, s := range sources(t) {
		if s.test() || layerOf(s.dir()) != layerOf(frontend) || s.dir() == frontend ||
			slices.ContainsFunc(exempt, func(p string) bool { return within(s.name, p) }) {
			continue
		}
		s.selectors(func(pkg, name string, at token.Position) {
			imported := slices.ContainsFunc(s.imports(), func(p string) bool { return path.Base(p) == pkg })
			if imported && (slices.Contains(forbidden, pkg) || slices.Contains(forbidden, pkg+"."+name)) {
				t.Errorf("%s uses %s.%s; add what the protocol needs to %s", at, pkg, name, frontend)
			}
		})
	}
}
