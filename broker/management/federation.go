package management

import (
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/bridge/federation"
	"github.com/warrenmq/warren/broker/internal/bridge/shovel"
	"github.com/warrenmq/warren/broker/internal/format/spec"
)

// seeLinks admits monitoring users and policymakers. Each gets the links of the vhosts that it may see.
var seeLinks = requirement{role: auth.Management, onPath: func(c *call) error {
	switch {
	case c.user.Is(auth.Monitoring):
		return nil
	case !c.user.Is(auth.Policymaker):
		return monitoring.check(c)
	case len(c.args) > 0:
		return c.permitContents()
	}
	return nil
}, text: "tag monitoring, or tag policymaker and vhost access"}

var restartLinkOptions = options{single: true, flags: []string{"take-over"}, redundant: singleOptions.redundant}

// federationRoutes returns the routes for the state of links. Their upstreams are parameters.
func federationRoutes() []route {
	all := listLinks(shovel.Starting, shovel.Running, shovel.Terminated)
	down := listLinks(shovel.Terminated)
	return []route{
		{get, "federation-links", seeLinks, all},
		{get, "federation-links/state/down", seeLinks, down},
		{get, "federation-links/{vhost}", seeLinks, all},
		{get, "federation-links/{vhost}/state/down", seeLinks, down},
		{del, "federation-links/vhost/{vhost}/{id}/{node}/restart", policymaker, restartLinkOptions.guard((*call).restartLink)},
	}
}

// visibleLinks is like visibleShovels for federation links.
func (c *call) visibleLinks() ([]federation.Status, error) {
	visible, err := c.shovelVhosts()
	if err != nil || c.Shovels == nil {
		return nil, err
	}
	all, err := federation.Statuses(c.Shovels)
	return slices.DeleteFunc(all, func(s federation.Status) bool { return !s.Touches(visible) }), err
}

func listLinks(states ...string) handler {
	return func(c *call) error {
		links, err := c.visibleLinks()
		if err != nil {
			return err
		}
		links = slices.DeleteFunc(links, func(s federation.Status) bool { return !slices.Contains(states, s.State) })
		return objectList(links, c.linkObject, "id", "upstream", "uri", "exchange", "queue",
			"upstream_exchange", "upstream_queue").respond(c)
	}
}

func (c *call) linkObject(s *federation.Status) object {
	o := object{"node": c.nodeName(), "id": s.Name, "vhost": s.Vhost.Name, "upstream": s.Upstream,
		"type": s.Kind, s.Kind: s.Local, "upstream_" + s.Kind: s.Remote, "uri": s.SourceURI,
		"status": s.State, "timestamp": s.Since.UTC().Format(time.DateTime),
		"blocked_status": s.Flow, "forwarded": s.Forwarded, "dropped": s.Dropped, "pending": s.Pending}
	if s.Kind == "queue" && s.Spec != nil {
		o["consumer_tag"] = s.Spec.Source.ConsumerTag
	}
	if s.State == shovel.Running { // monitoring tools read a link's figures from here
		o["local_channel"] = object{"state": s.Flow, "messages_unconfirmed": s.Pending,
			"message_stats": object{"publish": s.Forwarded, "confirm": s.Forwarded}}
	}
	c.explainShovel(o, &s.Status)
	if s.Warning != "" && o["warning"] == nil && c.user.SeesContents(s.Vhost) {
		o["warning"] = s.Warning
	}
	if s.State == shovel.Terminated {
		reason, _ := o["reason"].(string)
		o["status"], o["error"] = "error", reason
	}
	return o
}

// restartLink ignores the node in the path, because a link keeps its ID under a new leader.
func (c *call) restartLink() error {
	links, err := c.visibleLinks()
	if err != nil {
		return err
	}
	vhost, id, takeOver := c.args[0], c.args[1], queryFlag(c.r.URL.Query(), "take-over")
	i := slices.IndexFunc(links, func(s federation.Status) bool { return s.Vhost.Name == vhost && s.Name == id })
	if i < 0 {
		return errNotFound
	}
	if cause := c.stopCause(&links[i].Status); cause != "" {
		return badRequest("the link stays stopped: %s; delete the upstream %q or set it again", cause, links[i].Upstream)
	}
	if err := c.withSession(vhost, func(s *broker.Session) error {
		return s.RestartFederationLink(id, func() bool { return federation.Restart(c.Shovels, s.Vhost, id, takeOver) })
	}); err != nil {
		return err
	}
	return c.done(http.StatusNoContent)
}

// warnOfSet names what has no effect in a valid upstream set.
func (c *call) warnOfSet(vhost, name, value string) {
	if name == "all" {
		c.warn(`the set has no effect, because "all" always means every upstream; give it another name`)
	}
	exists := map[string]bool{}
	for _, p := range c.inspection.Parameters() {
		if p.Component == spec.UpstreamComponent && p.Vhost.Name == vhost {
			exists[p.Name] = true
		}
	}
	members, _ := spec.ParseSet(value)
	for _, m := range members {
		if !exists[m.Upstream] {
			c.warn(fmt.Sprintf("there is no upstream %.60q; its entry has no effect until one is set", m.Upstream))
		}
	}
}
