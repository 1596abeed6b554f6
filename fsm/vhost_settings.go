package fsm

import (
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/digest"
	"github.com/warrenmq/warren/fsm/internal/command"
)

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
	if v := m.state.vhosts[vhost]; v != nil {
		settings = v.settings
		settings.Tags = slices.Clone(settings.Tags)
	}
	return settings
}
