package management

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/bridge/shovel"
	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/broker/internal/internode/nodeinfo"
	"github.com/warrenmq/warren/fsm"
)

// shovelRoutes returns the routes for the state of shovels. Their definitions are parameters.
func shovelRoutes() []route {
	guard := singleOptions.guard
	return []route{
		{get, "shovels", anyTag, (*call).shovels},
		{get, "shovels/{vhost}", seeContents, (*call).shovels},
		{get, "shovels/vhost/{vhost}/{shovel}", anyTag, (*call).shovel},
		{del, "shovels/vhost/{vhost}/{shovel}", policymaker, guard((*call).deleteShovel)},
		{del, "shovels/vhost/{vhost}/{shovel}/restart", policymaker, guard((*call).restartShovel)},
	}
}

// shovelVhosts returns the vhosts whose shovels and federation links the request covers: the one in
// the path, or all. The user needs the monitoring or the policymaker tag, and must see their contents.
func (c *call) shovelVhosts() (map[string]fsm.VhostInfo, error) {
	if len(c.args) > 0 {
		if _, err := c.lookupVhost(c.args[0]); err != nil {
			return nil, err
		}
	}
	if !c.user.Is(auth.Monitoring) && !c.user.Is(auth.Policymaker) {
		return nil, nil
	}
	visible := map[string]fsm.VhostInfo{}
	for _, v := range c.inspection.Vhosts() {
		if (len(c.args) == 0 || v.Name == c.args[0]) && c.user.SeesContents(v) {
			visible[v.Name] = v
		}
	}
	return visible, nil
}

// visibleShovels returns the shovels that touch one of the shovelVhosts.
func (c *call) visibleShovels() ([]shovel.Status, error) {
	visible, err := c.shovelVhosts()
	if err != nil || c.Shovels == nil {
		return nil, err
	}
	all, err := c.Shovels.Statuses(queryFlag(c.r.URL.Query(), "finished"))
	return slices.DeleteFunc(all, func(s shovel.Status) bool { return !s.Touches(visible) }), err
}

// warnOfShovels follows an administrator's change of a user's access, or of anyone's for "". It
// leaves out the rows that are known from before the change.
func (c *call) warnOfShovels(user string, known ...broker.ShovelRow) {
	const named = maxWarnings - 3 // leaves space for the count and for other warnings
	rows := slices.DeleteFunc(c.Broker.WatchParameters().ShovelsOf(user), func(r broker.ShovelRow) bool {
		return r.Warning == "" || slices.Contains(known, r)
	})
	for _, row := range rows[:min(len(rows), named)] {
		c.warn(row.Warning)
	}
	if len(rows) > named {
		c.warn(fmt.Sprintf("%d more shovels are affected; see /api/shovels", len(rows)-named))
	}
}

// awaitBindings follows a change of the selected shovels. It delays the response until those that read an
// exchange receive its messages, and warns of the others.
func (c *call) awaitBindings(selected func(*fsm.ParameterInfo) bool) {
	if c.Shovels != nil {
		c.warn(c.Shovels.AwaitBindings(c.ctx, selected)...)
	}
}

func (c *call) shovels() error {
	list, err := c.visibleShovels()
	if err != nil {
		return err
	}
	items := make([]object, len(list))
	for i := range list {
		items[i] = c.shovelObject(&list[i])
	}
	return c.list(items, "src_queue", "src_exchange", "src_uri", "dest_queue", "dest_exchange", "dest_uri")
}

// shovel responds with a shovel's status and, for a user who may see parameters, its definition.
func (c *call) shovel() error {
	list, err := c.visibleShovels()
	if err != nil {
		return err
	}
	i := slices.IndexFunc(list, func(s shovel.Status) bool { return s.Vhost.Name == c.args[0] && s.Name == c.args[1] })
	if i < 0 {
		return errNotFound
	}
	o := c.shovelObject(&list[i])
	for _, p := range c.inspection.Parameters() {
		if p.Component == spec.Component && p.Vhost.Name == c.args[0] && p.Name == c.args[1] {
			o["component"], o["value"] = p.Component, c.listedValue(&p)
		}
	}
	return c.one(o)
}

func (c *call) shovelObject(s *shovel.Status) object {
	o := object{"node": c.nodeName(), "name": s.Name, "vhost": s.Vhost.Name, "type": "dynamic",
		"state": s.State, "timestamp": s.Since.UTC().Format(time.DateTime), "blocked_status": s.Flow,
		"forwarded": s.Forwarded, "dropped": s.Dropped, "pending": s.Pending,
		"remaining": "unlimited", "remaining_unacked": "unlimited"}
	if s.Limited {
		o["remaining"], o["remaining_unacked"] = s.Remaining-min(s.Remaining, s.Pending), s.Remaining
	}
	text := map[string]string{"src_uri": s.SourceURI, "dest_uri": s.DestinationURI}
	if s.Spec != nil {
		from, to := &s.Spec.Source, &s.Spec.Destination
		text["src_protocol"], text["dest_protocol"] = from.Protocol, to.Protocol
		text["src_queue"], text["dest_queue"] = from.Queue, to.Queue
		if from.Exchange != "" {
			o["src_exchange"], o["src_exchange_key"] = from.Exchange, from.Key
		}
		if to.Queue == "" && to.Unroutable.Waits() {
			o["dest_unroutable"] = spec.Wait
		} else if to.Queue == "" {
			o["dest_unroutable"] = spec.Drop
		}
		if to.Exchange != nil {
			o["dest_exchange"] = *to.Exchange
		}
		if to.Key != nil {
			o["dest_exchange_key"] = *to.Key
		}
	}
	addNonEmpty(o, text)
	c.explainShovel(o, s)
	return o
}

// explainShovel adds the reason, the warning and the setter, as far as the user may see them.
func (c *call) explainShovel(o object, s *shovel.Status) {
	text := map[string]string{}
	switch {
	case !c.user.SeesContents(s.Vhost): // the reason can name a login
		o["read_only"] = true
	case c.seesSetter(s):
		text["reason"], text["warning"] = s.Reason, s.Revocation
		text["set_by"], text["set_by_kind"] = s.Setter, s.SetterKind
	default:
		text["warning"] = nodeinfo.HideNames(s.Revocation, true)
		text["reason"] = strings.Replace(s.Reason, s.Revocation, text["warning"], 1)
	}
	addNonEmpty(o, text)
}

func addNonEmpty(o object, text map[string]string) {
	for key, value := range text {
		if value != "" {
			o[key] = value
		}
	}
}

func (c *call) seesSetter(s *shovel.Status) bool {
	return c.user.Is(auth.Administrator) || c.user.Name == s.Setter
}

// stopCause returns s.StopCause without the names that the user may not see.
func (c *call) stopCause(s *shovel.Status) string {
	if !c.seesSetter(s) && s.StopCause == s.Revocation {
		return nodeinfo.HideNames(s.StopCause, true)
	}
	return s.StopCause
}

// checkRestart fails if the shovel that the path names would stay stopped.
func (c *call) checkRestart() error {
	list, err := c.visibleShovels()
	for _, s := range list {
		if cause := c.stopCause(&s); cause != "" && s.Vhost.Name == c.args[0] && s.Name == c.args[1] {
			return badRequest("shovel %q stays stopped: %s; delete the shovel or set it again", s.Name, cause)
		}
	}
	return err
}

func (c *call) deleteShovel() error {
	return c.changeShovel(func(s *broker.Session, name string) error {
		return s.DeleteParameter(c.ctx, spec.Component, name, "")
	})
}

func (c *call) restartShovel() error {
	return c.changeShovel(func(s *broker.Session, name string) error {
		if err := c.checkRestart(); err != nil {
			return err
		}
		return s.RestartShovel(name, func() bool { return c.Shovels != nil && c.Shovels.Restart(s.Vhost, name) })
	})
}

func (c *call) changeShovel(change func(s *broker.Session, name string) error) error {
	v, err := c.lookupVhost(c.args[0])
	if err != nil {
		return err
	}
	if err := c.withSession(v.Name, func(s *broker.Session) error { return change(s, c.args[1]) }); err != nil {
		return err
	}
	return c.done(http.StatusNoContent)
}
