package management

import (
	"net/http"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/fsm"
)

func (c *call) lookupVhost(name string) (fsm.VhostInfo, error) {
	v, ok := c.inspection.Vhost(name)
	if !ok {
		return v, errNotFound
	}
	return v, nil
}

func (c *call) vhostObject(v fsm.VhostInfo) object {
	t := c.inspection.Totals(v)
	return object{"name": v.Name, "description": "", "tags": []string{}, "default_queue_type": "classic", "tracing": false,
		"metadata": object{"description": "", "tags": []string{}}, "messages": t.Messages,
		"messages_ready": t.Messages - t.Unacked, "messages_unacknowledged": t.Unacked,
		"messages_delayed": t.Delayed, "cluster_state": object{c.nodeName(): "running"}}
}

func (c *call) vhosts() error {
	items := []object{}
	for _, v := range c.inspection.Vhosts() {
		items = append(items, c.vhostObject(v))
	}
	return c.list(items)
}

func (c *call) vhost() error {
	v, err := c.lookupVhost(c.args[0])
	if err != nil {
		return err
	}
	return c.one(c.vhostObject(v))
}

// putVhost creates a vhost. It ignores the description, tags and default queue type.
func (c *call) putVhost() error {
	if _, err := c.body(); err != nil {
		return err
	}
	_, existed := c.inspection.Vhost(c.args[0])
	return c.withSession("", func(s *broker.Session) error {
		if err := s.PutVhost(c.ctx, c.args[0]); err != nil {
			return err
		}
		return c.put(existed)
	})
}

func (c *call) deleteVhost() error {
	v, err := c.lookupVhost(c.args[0])
	if err != nil {
		return err
	}
	return c.withSession("", func(s *broker.Session) error {
		return s.DeleteVhost(c.ctx, v.Name, func() { _ = c.done(http.StatusNoContent) })
	})
}

func vhostRoutes() []route {
	return []route{
		{get, "vhosts", anyTag, (*call).vhosts},
		{get, "vhosts/{}", anyTag, (*call).vhost},
		{put, "vhosts/{}", administrator, (*call).putVhost},
		{del, "vhosts/{}", administrator, options{}.guard((*call).deleteVhost)},
	}
}
