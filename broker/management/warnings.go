package management

import (
	"strconv"

	"github.com/warrenmq/warren/broker/diagnosis"
	"github.com/warrenmq/warren/fsm"
)

// Limits on the headers named Warning in one response.
const (
	maxWarnings     = 10
	maxWarningRunes = 300
)

// warn adds headers to the response, which tell what an accepted request did not do. RabbitMQ's
// responses to changes have no body.
func (c *call) warn(warnings ...string) {
	for _, text := range warnings {
		if h, runes := c.w.Header(), []rune(text); len(h["Warning"]) < maxWarnings {
			h.Add("Warning", "299 warren "+strconv.QuoteToASCII(string(runes[:min(len(runes), maxWarningRunes)])))
		}
	}
}

// declared describes the arguments of an object in a vhost, for its warnings.
func (c *call) declared(v fsm.VhostInfo, arguments []byte) diagnosis.Declaration {
	return diagnosis.Declaration{Arguments: fromTable(arguments),
		HasExchange: func(name string) bool { _, found := c.inspection.Exchange(v, name); return found },
		HasQueue:    func(name string) bool { _, found := c.inspection.Queue(v, name); return found }}
}

// warnIfAnonymousRemains follows the deletion of a user.
func (c *call) warnIfAnonymousRemains(user string) {
	if mode := c.Broker.AnonymousAccess(); mode != "" && mode != "none" && c.inspection.IsDefaultUserName(user) {
		c.warn("anonymous access remains (--anonymous " + mode + "); set --anonymous none")
	}
}

// warnIfUnset precedes the deletion of a limit.
func (c *call) warnIfUnset(limits fsm.Limits, name string) {
	for set := range limits.All {
		if set == name {
			return
		}
	}
	c.warn("nothing changed: the limit is not set")
}
