package fsm

import (
	"maps"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/rules/imagecheck"
	"github.com/warrenmq/warren/fsm/internal/tables/parameters"
)

// sectionV5 is the state that image version 5 adds. The encoded fields of the structs in this file
// must never change: see image_versions.go.
type sectionV5 struct {
	//lint:ignore U1000 msgpack reads its tag
	_msgpack struct{} `msgpack:",as_array"`

	Settings   []vhostSettingsImage // sorted by vhost; only vhosts whose settings are not the defaults
	Parameters parameters.Images    // sorted by vhost, component and name when encoded
}

type vhostSettingsImage struct {
	//lint:ignore U1000 msgpack reads its tag
	_msgpack struct{} `msgpack:",as_array"`

	Vhost                               uint64
	Description                         string
	Tags                                []string
	DefaultQueueType                    string
	DelayByExchange, Protected, Tracing bool
}

// sectionV5 captures the section. The result shares only immutable data with the state.
func (s *state) sectionV5() (i sectionV5) {
	for _, number := range slices.Sorted(maps.Keys(s.vhosts)) {
		if x := s.vhosts[number].settings; !x.Equal(VhostSettings{}) {
			i.Settings = append(i.Settings, vhostSettingsImage{Vhost: number, Description: x.Description,
				Tags: x.Tags, DefaultQueueType: x.DefaultQueueType, DelayByExchange: x.DelayByExchange,
				Protected: x.Protected, Tracing: x.Tracing})
		}
	}
	return i
}

// restoreSectionV5 adds the section to a state that has its vhosts.
func (s *state) restoreSectionV5(i *sectionV5) error {
	for n, x := range i.Settings {
		v := s.vhosts[x.Vhost]
		if v == nil {
			return imagecheck.Missing("vhost settings", uint64(n), "vhost", x.Vhost)
		}
		s.setVhostSettings(v, VhostSettings{Description: x.Description, Tags: x.Tags,
			DefaultQueueType: x.DefaultQueueType, DelayByExchange: x.DelayByExchange,
			Protected: x.Protected, Tracing: x.Tracing})
	}
	return nil
}
