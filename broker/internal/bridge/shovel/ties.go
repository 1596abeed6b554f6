package shovel

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/fsm"
)

// SetAgain is the remedy for a shovel or an upstream that has lost access.
func SetAgain(component string) string {
	return "delete the " + component + " or set it again as a user who has access"
}

// assess returns Status.Revocation and Status.StopCause. definition may be nil.
func assess(watch broker.ParameterWatch, p *fsm.ShovelInfo, definition *spec.Spec) (revocation, stopCause string) {
	revocation, stopCause = watch.Revocation(p), brokenEnd(p, definition)
	if watch.StopsRevoked() {
		stopCause = cmp.Or(stopCause, revocation)
	}
	return revocation, stopCause
}

// setterCheck tells a running shovel that it must stop for a revocation. The Runner stops it only a
// moment later, so it could otherwise forward messages that were published after the change.
type setterCheck struct {
	watch     broker.ParameterWatch
	parameter *fsm.ParameterInfo
	access    uint64 // ParameterWatch.AccessChanges at the last check
	lost      bool
}

func newSetterCheck(watch broker.ParameterWatch, p *fsm.ParameterInfo) *setterCheck {
	c := &setterCheck{watch: watch, parameter: p}
	c.check()
	return c
}

func (c *setterCheck) check() {
	c.access = c.watch.AccessChanges()
	p, current := c.watch.Shovel(c.parameter)
	c.lost = c.watch.StopsRevoked() && (!current || c.watch.Revocation(&p) != "")
}

// revoked is cheap unless users or permissions have changed. A definition that was replaced or
// deleted since then counts as revoked, because its setter is no longer known.
func (c *setterCheck) revoked() bool {
	if c.lost || c.access != c.watch.AccessChanges() {
		c.check()
	}
	return c.lost
}

// brokenTie returns why a shovel must no longer use one of its URIs, or "".
func brokenTie(p *fsm.ShovelInfo, u spec.URI) string {
	switch {
	case !u.Local:
	case slices.Contains(p.DeletedVhosts, u.Vhost):
		return fmt.Sprintf("vhost %q was deleted", u.Vhost)
	case !u.HasPassword && slices.Contains(p.DeletedUsers, u.User):
		return fmt.Sprintf("user %q was deleted", u.User)
	}
	return ""
}

// brokenEnd returns why an end of a shovel has no usable URI, or "". definition may be nil.
func brokenEnd(p *fsm.ShovelInfo, definition *spec.Spec) string {
	if definition == nil {
		return ""
	}
	for _, uris := range [][]spec.URI{definition.Source.URIs, definition.Destination.URIs} {
		if len(uris) > 0 && !slices.ContainsFunc(uris, func(u spec.URI) bool { return brokenTie(p, u) == "" }) {
			return brokenTie(p, uris[0])
		}
	}
	return ""
}

// LostURI returns why a defined shovel must no longer use one of its URIs, or "".
func LostURI(s *Status) (cause string) {
	if s.Spec != nil {
		for _, u := range slices.Concat(s.Spec.Source.URIs, s.Spec.Destination.URIs) {
			cause = cmp.Or(cause, brokenTie(s.info, u))
		}
	}
	return cause
}

// sameRecord reports whether a shovel's setter and ties are unchanged. before may be nil.
func sameRecord(before, p *fsm.ShovelInfo) bool {
	return before != nil && before.SetterKind == p.SetterKind && before.Setter == p.Setter &&
		before.SetterDeleted == p.SetterDeleted && slices.Equal(before.DeletedVhosts, p.DeletedVhosts) &&
		slices.Equal(before.DeletedUsers, p.DeletedUsers)
}

// checkTie fails if the shovel must not use a local URI, as of the current replicated state.
func (s *shovel) checkTie(u spec.URI) error { return checkTie(s.watch, &s.parameter, u) }

func checkTie(watch broker.ParameterWatch, listed *fsm.ParameterInfo, u spec.URI) error {
	p, ok := watch.Shovel(listed)
	if !ok {
		return fmt.Errorf("the %s was changed or deleted", listed.Component)
	}
	if cause := brokenTie(&p, u); cause != "" {
		return errors.New(cause + "; " + SetAgain(p.Component))
	}
	return nil
}

// Touches reports whether the shovel belongs to one of the vhosts, which are keyed by name, or is
// defined and has a local end in one. An end with a password counts once it has logged in, because any
// policymaker can name any vhost in that way.
func (s *Status) Touches(vhosts map[string]fsm.VhostInfo) bool {
	in := func(u spec.URI) bool {
		v, ok := vhosts[u.Vhost]
		return ok && u.Local && !slices.Contains(s.info.DeletedVhosts, v.Name) &&
			(!u.HasPassword || v.Number == s.sourceVhost || v.Number == s.destinationVhost)
	}
	return vhosts[s.Vhost.Name].Number == s.Vhost.Number || s.Spec != nil && s.info != nil &&
		(slices.ContainsFunc(s.Spec.Source.URIs, in) || slices.ContainsFunc(s.Spec.Destination.URIs, in))
}
