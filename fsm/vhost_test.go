package fsm

import (
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
)

func TestCreateVhostIsAtomic(t *testing.T) {
	w := newHarness(t)
	create := CreateVhost{Name: "v", Setup: []Command{PutLimit{Name: "max-queues", Value: 7}, PutPermission{User: "ops"}}}
	w.do(raiseTo(feature.VhostSetup - 1)...)
	w.is("code below the level", w.CheckFeatureLevel(Once{Command: create}).Code, PreconditionFailed)
	w.do(RaiseFeatureLevel{Level: feature.VhostSetup})

	w.is("code without the user", w.one(create).Code, NotFound)
	w.is("vhosts after the refusal", len(w.Vhosts()), 1)

	w.do(PutUser{Name: "ops"}, create)
	w.do(CreateVhost{Name: "v", Setup: []Command{PutLimit{Name: "max-queues", Value: 8}}})
	v, _ := w.Vhost("v")
	w.is("limit", w.VhostLimits(v.Number).Queues, int64(7))
	w.is("permissions", len(w.Permissions()), 1)
}
