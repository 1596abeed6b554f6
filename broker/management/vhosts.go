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

// vhostObject returns the fields of a vhost that need no statistics.
func (c *call) vhostObject(v *fsm.VhostInfo) object {
	o := settingsObject(c.inspection.VhostSettings(*v), c.inspection.DefaultQueueType())
	o["name"], o["cluster_state"] = v.Name, object{c.nodeName(): "running"}
	if ms, ok := c.inspection.TrashTime(*v); ok {
		o["trash_ms"] = ms
	}
	size := c.inspection.VhostSize(*v)
	o["stored_bytes"], o["topology_bytes"] = size.StoredBytes, size.TopologyBytes
	return o
}

func (c *call) vhosts() error {
	l := objectList(c.inspection.Vhosts(), c.vhostObject, "description", "tags")
	l.name, l.complete = func(v *fsm.VhostInfo) string { return v.Name }, c.addVhostStatistics
	return l.respond(c)
}

func (c *call) vhost() error {
	v, err := c.lookupVhost(c.args[0])
	if err != nil {
		return err
	}
	o := c.vhostObject(&v)
	if err := c.addVhostStatistics(&v, o); err != nil {
		return err
	}
	return c.one(o)
}

// putVhost creates a vhost if it is missing, and changes its settings.
func (c *call) putVhost() error {
	b, err := c.vhostBody()
	if err != nil {
		return err
	}
	nodeType := c.inspection.DefaultQueueType()
	if err := b.applyTo(&fsm.VhostSettings{}, nodeType); err != nil {
		return err
	}
	trash, err := b.number("trash_ms", -1, fsm.MaxTrashTime)
	if err != nil {
		return err
	}
	if level := c.Broker.FeatureLevel(); trash >= 0 && level < fsm.LevelTrash {
		return badRequest("trash_ms needs feature level %d, but the cluster is at level %d: upgrade every node and "+
			"unset --max-feature-level", fsm.LevelTrash, level)
	}
	change := func(s *fsm.VhostSettings) { _ = b.applyTo(s, nodeType) } // an error depends only on the body
	_, existed := c.inspection.Vhost(c.args[0])
	return c.withSession("", func(s *broker.Session) error {
		if err := s.DeclareVhost(c.ctx, c.args[0], change); err != nil {
			return err
		}
		if trash >= 0 {
			if err := s.SetTrashTime(c.ctx, c.args[0], uint64(trash)); err != nil {
				return err
			}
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
		before := c.Broker.WatchParameters().ShovelsOf("")
		return c.explainProtection(v, s.DeleteVhost(c.ctx, v.Name, func() {
			c.warnOfShovels("", before...)
			_ = c.done(http.StatusNoContent)
		}))
	})
}

func vhostRoutes() []route {
	return []route{
		{get, "vhosts", anyTag, (*call).vhosts},
		{get, "vhosts/{vhost}", anyTag, (*call).vhost},
		{put, "vhosts/{vhost}", administrator, (*call).putVhost},
		{del, "vhosts/{vhost}", administrator, deleteVhostOptions.guard((*call).deleteVhost)},
		{post, "vhosts/{vhost}/deletion/protection", administrator, protectVhost(true)},
		{del, "vhosts/{vhost}/deletion/protection", administrator, protectVhost(false)},
	}
}
