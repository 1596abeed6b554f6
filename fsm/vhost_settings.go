package fsm

import (
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/warrenmq/warren/fsm/internal/digest"
	"github.com/warrenmq/warren/fsm/internal/wire"
)

// Limits of a vhost's settings.
const (
	MaxDescriptionBytes = 4096
	MaxVhostTags        = 32
)

// VhostSettings are the properties of a vhost other than its name and limits. A new vhost has the
// zero value.
type VhostSettings struct {
	Description string
	Tags        []string
	// DefaultQueueType is the x-queue-type of queues that are declared without one: "classic",
	// "quorum", "stream" or "" for none.
	DefaultQueueType string
	// DelayByExchange restricts the x-delay header to x-delayed-message exchanges.
	DelayByExchange bool
	// Protected makes DeleteVhost fail.
	Protected bool
	// Tracing is stored for RabbitMQ's tools. Warren does not trace messages.
	Tracing bool
}

// Equal reports whether two settings are the same, including the order of their tags.
func (v VhostSettings) Equal(other VhostSettings) bool {
	return v.Description == other.Description && slices.Equal(v.Tags, other.Tags) &&
		v.DefaultQueueType == other.DefaultQueueType && v.DelayByExchange == other.DelayByExchange &&
		v.Protected == other.Protected && v.Tracing == other.Tracing
}

// PutVhostSettings replaces all settings of a vhost. Existing queues and delayed messages are not
// affected. It needs feature level 3.
type PutVhostSettings struct {
	Vhost    uint64
	Settings VhostSettings
}

func (PutVhostSettings) opcode() Opcode { return OpPutVhostSettings }

func (c PutVhostSettings) appendTo(b []byte) []byte {
	v := &c.Settings
	b = wire.AppendString(wire.AppendUint(wire.AppendArray(b, 7), c.Vhost), v.Description)
	b = wire.AppendString(appendStrings(wire.AppendArray(b, len(v.Tags)), v.Tags...), v.DefaultQueueType)
	return wire.AppendBool(wire.AppendBool(wire.AppendBool(b, v.DelayByExchange), v.Protected), v.Tracing)
}

func (d *decoder) decodePutVhostSettings() *PutVhostSettings {
	d.ExpectArray(7)
	return &PutVhostSettings{Vhost: d.Uint(), Settings: VhostSettings{Description: d.Str(), Tags: d.tags(),
		DefaultQueueType: d.Str(), DelayByExchange: d.Bool(), Protected: d.Bool(), Tracing: d.Bool()}}
}

// Check returns the refusal that PutVhostSettings would get for invalid settings.
func (v VhostSettings) Check() Result {
	switch {
	case len(v.Description) > MaxDescriptionBytes:
		return refuse(PreconditionFailed, "a vhost's description must be at most %d bytes long, not %d",
			MaxDescriptionBytes, len(v.Description))
	case !utf8.ValidString(v.Description):
		return refuse(PreconditionFailed, "a vhost's description must be valid UTF-8")
	case len(v.Tags) > MaxVhostTags:
		return refuse(PreconditionFailed, "a vhost may have at most %d tags, not %d", MaxVhostTags, len(v.Tags))
	case !slices.Contains([]string{"", "classic", "quorum", "stream"}, v.DefaultQueueType):
		return refuse(PreconditionFailed, "unsupported default queue type %.40q: use classic, quorum or stream",
			v.DefaultQueueType)
	}
	return checkTags(v.Tags)
}

func (s *state) applyPutVhostSettings(c *PutVhostSettings) Result {
	v := s.vhosts[c.Vhost]
	if v == nil {
		return noVhost(c.Vhost)
	}
	if r := c.Settings.Check(); r.Code != OK {
		return r
	}
	if c.Settings.DefaultQueueType == "stream" && s.featureLevel < LevelStreams {
		return refuse(PreconditionFailed, "streams need feature level %d, but the cluster is at level %d: use "+
			"classic or quorum, or upgrade every node and unset --max-feature-level", LevelStreams, s.featureLevel)
	}
	if !v.settings.Equal(c.Settings) {
		defer s.recordVhost(EventVhostUpdated, v)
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
