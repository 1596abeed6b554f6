package access

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/cowlist"
	"github.com/warrenmq/warren/fsm/internal/base/pattern"
	"github.com/warrenmq/warren/fsm/internal/command"
	"github.com/warrenmq/warren/fsm/internal/rules/imagecheck"
	"github.com/warrenmq/warren/fsm/store"
)

// Image is the table's part of a snapshot. The encoded fields of the structs in this file must
// never change.
type Image struct {
	LastUser     uint64
	NewCluster   bool
	UsersCreated bool
	Users        []UserImage       // sorted by number
	Permissions  []PermissionImage // the permissions for vhosts, then the topic permissions
	Adoptions    []AdoptionImage   // sorted by name
}

type UserImage struct {
	Number          uint64
	Name            string
	Tags            []string
	Algorithm, Hash string
}

type PermissionImage struct {
	Vhost                  uint64
	User                   string
	Topic                  bool
	Exchange               string
	Configure, Write, Read string
}

type AdoptionImage struct {
	Name            string
	Number          uint64
	Algorithm, Hash string
}

// Image returns the view in sorted order, so that equal states have equal encodings.
func (v View) Image() Image {
	i := Image{LastUser: v.lastUser, NewCluster: v.defaults.NewCluster, UsersCreated: v.defaults.UsersCreated}
	for u := range v.users.All {
		i.Users = append(i.Users, UserImage{Number: u.Number, Name: u.Name, Tags: u.Tags,
			Algorithm: u.Algorithm, Hash: u.Hash})
	}
	slices.SortFunc(i.Users, func(a, b UserImage) int { return cmp.Compare(a.Number, b.Number) })
	for _, rows := range []cowlist.View[permission]{v.permissions, v.topicPermissions} {
		for _, p := range slices.SortedFunc(rows.All, comparePermissions) {
			i.Permissions = append(i.Permissions, PermissionImage{Vhost: p.vhost.number, User: p.user,
				Topic: p.topic, Exchange: p.exchange, Configure: p.configure, Write: p.write, Read: p.read})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(v.Adoptions)) {
		a := v.Adoptions[name]
		i.Adoptions = append(i.Adoptions, AdoptionImage{Name: name, Number: a.Number,
			Algorithm: a.Algorithm, Hash: a.Hash})
	}
	return i
}

// Load adds the users and permissions of an image whose vhosts exist.
func (t *Table) Load(i *Image) error {
	t.lastUser = i.LastUser
	t.defaults = Defaults{NewCluster: i.NewCluster, UsersCreated: i.UsersCreated}
	for _, u := range i.Users {
		t.setUser(UserInfo(u))
	}
	for _, p := range i.Permissions {
		v, r := t.vhostForUser(p.Vhost, p.User)
		if r.Code != command.OK {
			return fmt.Errorf("%w: a permission refers to a missing user %.255q or vhost %d",
				store.ErrManifest, p.User, p.Vhost)
		}
		t.setPermission(&permission{permissionKey: permissionKey{v, p.User, p.Topic, p.Exchange},
			patterns: patterns{p.Configure, p.Write, p.Read}})
	}
	for _, a := range i.Adoptions {
		t.setAdoption(a.Name, Adoption{Number: a.Number, Algorithm: a.Algorithm, Hash: a.Hash})
	}
	return nil
}

// Check validates the users and permissions of a backup with the given feature level.
func (i *Image) Check(c *imagecheck.Report, level uint16) {
	for _, u := range i.Users {
		c.Unique("user", 0, u.Name)
		c.Require(u.Number <= i.LastUser && command.CheckLabel("user name", u.Name).Code == command.OK &&
			command.CheckTags(u.Tags).Code == command.OK && checkPassword(u.Algorithm, u.Hash).Code == command.OK,
			"user", u.Name, "is invalid")
	}
	valid := map[patterns]bool{} // most permissions have the same patterns
	for _, p := range i.Permissions {
		x := patterns{p.Configure, p.Write, p.Read}
		valid[x] = valid[x] || x.check(new(pattern.Cache), level).Code == command.OK
		c.Require(valid[x], "user", p.User, "has an invalid permission")
	}
}

// Renumber adds base to the numbers of vhosts, and userBase to those of users.
func (i *Image) Renumber(base, userBase uint64) {
	i.LastUser += userBase
	for n := range i.Users {
		i.Users[n].Number += userBase
	}
	for n := range i.Adoptions {
		i.Adoptions[n].Number += userBase
	}
	for n := range i.Permissions {
		i.Permissions[n].Vhost += base
	}
}

// Keep adds to a backup the users and permissions of the cluster that restores it. Where both have
// one, the backup's wins, except that the cluster's own administrators and adoptions stay as they
// are. vhosts maps the numbers of the cluster's vhosts to those of the backup's with the same
// names. See FinishRestore for defaultUser.
//
// It relies on Load, in which a later item replaces an earlier one with the same key.
func (i *Image) Keep(own *Image, vhosts map[uint64]uint64, defaultUser string) {
	i.NewCluster, i.UsersCreated = i.NewCluster || own.NewCluster, i.UsersCreated || own.UsersCreated
	i.Users = slices.Concat(own.Users, i.Users)
	for _, u := range own.Users {
		if slices.Contains(u.Tags, "administrator") {
			i.Users = append(i.Users, u)
		}
	}
	i.Adoptions = slices.DeleteFunc(i.Adoptions, func(x AdoptionImage) bool { return x.Name == defaultUser })
	i.Adoptions = append(i.Adoptions, own.Adoptions...)
	var kept []PermissionImage
	for _, p := range own.Permissions {
		if p.Vhost = vhosts[p.Vhost]; p.Vhost != 0 {
			kept = append(kept, p)
		}
	}
	i.Permissions = append(kept, i.Permissions...)
}
