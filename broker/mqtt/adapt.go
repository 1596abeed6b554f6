package mqtt

import (
	"regexp"
	"strings"

	"github.com/warrenmq/warren/protocol/mqtt"
)

// adapt applies Config.Dots and Config.NoRetained to a packet that has arrived.
func (n *connection) adapt(p *mqtt.Packet) {
	m := &p.Message
	if p.Login != nil && p.Login.Will != nil {
		m = p.Login.Will
	}
	m.Retain = m.Retain && (!n.server.config.NoRetained || len(m.Payload)+p.Pending == 0) // an older one can still be cleared
	m.Topic = n.separateAtDots(m.Topic)
	for i := range p.Filters {
		p.Filters[i].Text = n.separateAtDots(p.Filters[i].Text)
	}
}

// keepsDots matches the group of a shared subscription, and the namespace that Sparkplug prescribes.
var keepsDots = regexp.MustCompile(`^(\$share/[^/]*/)?(sp[AB]v\d+\.\d+)?`)

func (n *connection) separateAtDots(name string) string {
	if !n.dotsSeparate || !strings.Contains(name, ".") {
		return name
	}
	kept := keepsDots.FindString(name)
	return kept + strings.ReplaceAll(name[len(kept):], ".", "/")
}
