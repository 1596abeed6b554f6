package fsm

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/warrenmq/warren/fsm/store"
)

// limitImage is a vhost limit for which vhostImage has no field. Its encoded fields must never
// change: see image_versions.go.
type limitImage struct {
	//lint:ignore U1000 msgpack reads its tag
	_msgpack struct{} `msgpack:",as_array"`

	Vhost uint64
	Name  string
	Value int64
}

func (s *state) limitImages() (list []limitImage) {
	for _, v := range s.vhosts {
		for k := range limitKinds {
			if l := &limitTable[k]; l.level > 0 && v.limits[k] != 0 {
				list = append(list, limitImage{Vhost: v.number, Name: l.name, Value: v.limits.value(k)})
			}
		}
	}
	slices.SortStableFunc(list, func(a, b limitImage) int { return cmp.Compare(a.Vhost, b.Vhost) })
	return list
}

func (s *state) restoreLimits(list []limitImage) error {
	for _, l := range list {
		v := s.vhosts[l.Vhost]
		kind, known := findLimit(l.Name, false)
		if v == nil || !known || limitTable[kind].level == 0 || l.Value < 0 {
			return fmt.Errorf("%w: limit %.60q of vhost %d is invalid", store.ErrManifest, l.Name, l.Vhost)
		}
		limits := v.limits
		limits[kind] = uint64(l.Value) + 1
		s.setVhostLimits(v, limits)
	}
	return nil
}
