package fsm

import (
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/digest"
	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/command"
	"github.com/warrenmq/warren/fsm/internal/rules/imagecheck"
	"github.com/warrenmq/warren/fsm/internal/rules/removal"
	"github.com/warrenmq/warren/fsm/internal/rules/route"
	"github.com/warrenmq/warren/fsm/internal/tables/parameters"
)

// createVhost creates a vhost with the default and amq.* exchanges.
func (s *state) createVhost(name string) *vhost {
	v := s.insertVhost(s.nextNumber(), name, resourceLimits{})
	for _, e := range []struct {
		name, kind string
		internal   bool
	}{{"", route.Direct, false}, {"amq.direct", route.Direct, false}, {"amq.fanout", route.Fanout, false},
		{"amq.headers", route.Headers, false}, {"amq.match", route.Headers, false},
		{"amq.rabbitmq.trace", route.Topic, true}, {"amq.topic", route.Topic, false}} {
		s.insertExchange(&exchange{number: s.nextNumber(), vhost: v, name: e.name, kind: e.kind, durable: true, internal: e.internal})
	}
	return v
}

func (s *state) insertVhost(number uint64, name string, limits resourceLimits) *vhost {
	v := &vhost{number: number, name: name, limits: limits, exchanges: make(map[string]*exchange), queues: make(map[string]*queue),
		bindings: make(map[bindingKey]*binding), delayedByExchange: make(map[string]uint64),
		delayQueues: make(map[*exchange]*queue), scheduled: make(map[string]*scheduleSet),
		newestScheduled: make(map[targetedKey]*queue), discarding: make(map[uint64]*queue),
		policies: s.policies.AddVhost(number, name)}
	s.vhosts[number], s.vhostNames[name] = v, v
	v.hash = v.digest()
	s.sum += v.hash
	return v
}

func (s *state) applyPutVhost(c *PutVhost) Result {
	if s.vhostNames[c.Name] != nil {
		return Result{}
	}
	if r := command.CheckNames(nil, c.Name); r.Code != OK {
		return r
	}
	if c.Name == "" {
		return refuse(PreconditionFailed, "a virtual host needs a name")
	}
	v := s.createVhost(strings.Clone(c.Name))
	if s.featureLevel >= feature.RoutedDelays && s.hasRabbitMQDefaults() {
		s.setVhostSettings(v, VhostSettings{DelayByExchange: true})
	}
	s.events.recordVhost(EventVhostCreated, v)
	s.addEventExchange()
	return Result{Created: true}
}

func (s *state) applyCreateVhost(c *CreateVhost) Result {
	created := s.applyPutVhost(&PutVhost{Name: c.Name})
	if !created.Created {
		return created
	}
	number := s.vhostNames[c.Name].number
	for _, step := range c.Setup {
		switch step := step.(type) {
		case *PutLimit:
			step.Vhost = number
		case *PutPolicy:
			step.Vhost = number
		case *PutPermission:
			step.Vhost = number
		}
		if r := s.dispatch(step); r.Code != OK {
			s.applyDeleteVhost(&DeleteVhost{Name: c.Name})
			return r
		}
	}
	return created
}

func (s *state) applyDeleteVhost(c *DeleteVhost) Result {
	v := s.vhostNames[c.Name]
	if v == nil {
		return refuse(NotFound, "no virtual host '%s'", c.Name)
	}
	if v.settings.Protected {
		return refuse(PreconditionFailed, "virtual host '%s' is protected from deletion", c.Name)
	}
	s.trashDeletions[TrashRequested].add(s.trash.DeleteVhost(v.number))
	v.catalog = catalog{} // rather than object by object
	for _, q := range sortedQueues(v.queues) {
		if !q.forQoS0 { // its parent deletes it
			s.deleteQueue(q, removal.VhostDeleted)
		}
	}
	for _, q := range s.dying {
		if q.vhost == v { // without the vhost, the queue's dead letters can no longer be routed
			s.removeQueue(q, removal.VhostDeleted)
		}
	}
	if v.delayed != nil {
		s.deleteQueue(v.delayed, removal.VhostDeleted)
	}
	for exchange, n := range v.delayedByExchange {
		s.countDelayed(v, exchange, -int(n))
	}
	for _, e := range v.exchanges {
		s.discardDelayed(e, removal.VhostDeleted)
	}
	for _, e := range v.exchanges {
		s.deleteExchange(e)
	}
	for _, p := range v.policies.All() {
		s.charge(v, p.Size(), -1)
	}
	s.tables.deleteVhost(v.number, v.name)
	s.setVhostSettings(v, VhostSettings{})
	s.entry.accessChanged = true
	s.events.recordVhostDeleted(v)
	delete(s.vhosts, v.number)
	delete(s.vhostNames, v.name)
	s.sum -= v.hash
	return Result{}
}

func (s *state) vhostName(number uint64) (name string, exists bool) {
	if v := s.vhosts[number]; v != nil {
		return v.name, true
	}
	return "", false
}

func (s *state) applyPutVhostSettings(c *PutVhostSettings) Result {
	v := s.vhosts[c.Vhost]
	if v == nil {
		return command.NoVhost(c.Vhost)
	}
	if r := c.Settings.Check(); r.Code != OK {
		return r
	}
	if c.Settings.DefaultQueueType == "stream" && s.featureLevel < LevelStreams {
		return refuse(PreconditionFailed, "streams need feature level %d, but the cluster is at level %d: use "+
			"classic or quorum, or upgrade every node and unset --max-feature-level", LevelStreams, s.featureLevel)
	}
	if !v.settings.Equal(c.Settings) {
		defer s.events.recordVhost(EventVhostUpdated, v)
	}
	s.setVhostSettings(v, c.Settings)
	return Result{}
}

// setVhostSettings stores a copy of the settings. The stored tags are never modified, so views may
// share them.
func (s *state) setVhostSettings(v *vhost, settings VhostSettings) {
	s.sum -= v.settingsDigest()
	v.settings = settings
	v.settings.Description = strings.Clone(settings.Description)
	v.settings.DefaultQueueType = strings.Clone(settings.DefaultQueueType)
	v.settings.Tags = nil
	for _, tag := range settings.Tags {
		v.settings.Tags = append(v.settings.Tags, strings.Clone(tag))
	}
	s.sum += v.settingsDigest()
}

// settingsDigest is 0 for the default settings, so hashes below feature level 3 are unchanged.
func (v *vhost) settingsDigest() uint64 {
	x := &v.settings
	if x.Equal(VhostSettings{}) {
		return 0
	}
	h := digest.String(digest.Mix(digest.SeedSettings, v.number), x.Description)
	h = digest.Bools(digest.String(h, x.DefaultQueueType), x.DelayByExchange, x.Protected, x.Tracing)
	for _, tag := range x.Tags {
		h = digest.String(h, tag)
	}
	return h
}

// VhostSettings returns the settings of a vhost, or the zero value if it does not exist.
func (m *Machine) VhostSettings(vhost uint64) (settings VhostSettings) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if v := stateOf(m).vhosts[vhost]; v != nil {
		settings = v.settings
		settings.Tags = slices.Clone(settings.Tags)
	}
	return settings
}

type sectionV5 struct {
	Settings   []vhostSettingsImage // sorted by vhost; only vhosts whose settings are not the defaults
	Parameters parameters.Images    // sorted by vhost, component and name
}

type vhostSettingsImage struct {
	Vhost                               uint64
	Description                         string
	Tags                                []string
	DefaultQueueType                    string
	DelayByExchange, Protected, Tracing bool
}

func (i *sectionV5) capture(v *saver) {
	for _, vhost := range v.vhosts {
		if x := vhost.settings; !x.Equal(VhostSettings{}) {
			i.Settings = append(i.Settings, vhostSettingsImage{Vhost: vhost.number, Description: x.Description,
				Tags: x.Tags, DefaultQueueType: x.DefaultQueueType, DelayByExchange: x.DelayByExchange,
				Protected: x.Protected, Tracing: x.Tracing})
		}
	}
	i.Parameters = v.parameters.Sorted()
}

func (i *sectionV5) renumber(by offsets) {
	for n := range i.Settings {
		i.Settings[n].Vhost += by.object
	}
	i.Parameters.Renumber(by.object)
}

func (i *sectionV5) loadSettings(l *loader) error {
	for n, x := range i.Settings {
		v := l.vhosts[x.Vhost]
		if v == nil {
			return imagecheck.Missing("vhost settings", uint64(n), "vhost", x.Vhost)
		}
		l.setVhostSettings(v, VhostSettings{Description: x.Description, Tags: x.Tags,
			DefaultQueueType: x.DefaultQueueType, DelayByExchange: x.DelayByExchange,
			Protected: x.Protected, Tracing: x.Tracing})
	}
	return nil
}
