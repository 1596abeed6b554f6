package fsm

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/cowlist"
	"github.com/warrenmq/warren/fsm/store"
)

// sectionV4 is the state that image version 4 adds. The encoded fields of the structs in this file
// must never change: see image_versions.go.
type sectionV4 struct {
	//lint:ignore U1000 msgpack reads its tag
	_msgpack struct{} `msgpack:",as_array"`

	LastUser     uint64
	NewCluster   bool
	UsersCreated bool
	Users        []storedUserImage // sorted by number
	Permissions  []permissionImage // the permissions for vhosts, then the topic permissions
	Adoptions    []adoptionImage   // sorted by name
}

type storedUserImage struct {
	//lint:ignore U1000 msgpack reads its tag
	_msgpack struct{} `msgpack:",as_array"`

	Number          uint64
	Name            string
	Tags            []string
	Algorithm, Hash string
}

type permissionImage struct {
	//lint:ignore U1000 msgpack reads its tag
	_msgpack struct{} `msgpack:",as_array"`

	Vhost                  uint64
	User                   string
	Topic                  bool
	Exchange               string
	Configure, Write, Read string
}

type adoptionImage struct {
	//lint:ignore U1000 msgpack reads its tag
	_msgpack struct{} `msgpack:",as_array"`

	Name            string
	Number          uint64
	Algorithm, Hash string
}

// accessView is a point-in-time view of an accessState. Any goroutine may read it without a lock.
type accessView struct {
	lastUser                      uint64
	defaults                      AccessDefaults
	adoptions                     map[string]Adoption
	users                         cowlist.View[user]
	permissions, topicPermissions cowlist.View[permission]
}

func (a *accessState) view() accessView {
	return accessView{lastUser: a.lastUser, defaults: a.defaults, adoptions: maps.Clone(a.adoptions),
		users: a.userRows.View(), permissions: a.permissions.View(), topicPermissions: a.topicPermissions.View()}
}

// section returns the view in sorted order, so that equal states have equal encodings.
func (v *accessView) section() sectionV4 {
	i := sectionV4{LastUser: v.lastUser, NewCluster: v.defaults.NewCluster, UsersCreated: v.defaults.UsersCreated}
	for u := range v.users.All {
		i.Users = append(i.Users, storedUserImage{Number: u.Number, Name: u.Name, Tags: u.Tags,
			Algorithm: u.Algorithm, Hash: u.Hash})
	}
	slices.SortFunc(i.Users, func(a, b storedUserImage) int { return cmp.Compare(a.Number, b.Number) })
	for _, rows := range []cowlist.View[permission]{v.permissions, v.topicPermissions} {
		for _, p := range slices.SortedFunc(rows.All, comparePermissions) {
			i.Permissions = append(i.Permissions, permissionImage{Vhost: p.vhost.number, User: p.user,
				Topic: p.topic, Exchange: p.exchange, Configure: p.configure, Write: p.write, Read: p.read})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(v.adoptions)) {
		a := v.adoptions[name]
		i.Adoptions = append(i.Adoptions, adoptionImage{Name: name, Number: a.Number,
			Algorithm: a.Algorithm, Hash: a.Hash})
	}
	return i
}

// restoreAccess adds the users and permissions of an image to a state that has its vhosts.
func (s *state) restoreAccess(i *sectionV4) error {
	s.access.lastUser = i.LastUser
	s.access.defaults = AccessDefaults{NewCluster: i.NewCluster, UsersCreated: i.UsersCreated}
	for _, u := range i.Users {
		s.setUser(UserInfo{Number: u.Number, Name: u.Name, Tags: u.Tags, Algorithm: u.Algorithm, Hash: u.Hash})
	}
	for _, p := range i.Permissions {
		v, r := s.vhostForUser(p.Vhost, p.User)
		if r.Code != OK {
			return fmt.Errorf("%w: a permission refers to a missing user %.255q or vhost %d",
				store.ErrManifest, p.User, p.Vhost)
		}
		s.setPermission(&permission{permissionKey: permissionKey{v, p.User, p.Topic, p.Exchange},
			patterns: patterns{p.Configure, p.Write, p.Read}})
	}
	for _, a := range i.Adoptions {
		s.setAdoption(a.Name, Adoption{Number: a.Number, Algorithm: a.Algorithm, Hash: a.Hash})
	}
	return nil
}
