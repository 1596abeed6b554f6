package fsm_test

import (
	"testing"

	"github.com/warrenmq/warren/fsm"
)

func TestDraftTriesCommandsWithoutChangingItsMachine(t *testing.T) {
	m := fsm.New(fsm.Options{})
	v, _ := m.Vhost("/")
	old := fsm.PutQueue{Vhost: v.Number, Name: "old"}
	var b fsm.Batch
	b.Begin(1, 1, 1000, 0)
	b.Append(old)
	b.Append(fsm.Publish{Vhost: v.Number, RoutingKey: "old", Properties: []byte{0, 0}, Body: []byte("body")})
	if _, err := m.Apply(1, 1, b.Finish()); err != nil || m.Totals().Messages != 1 {
		t.Fatalf("the message was not stored: %v", err)
	}
	_, before := m.Hash()
	d, err := m.Draft()
	if err != nil {
		t.Fatal(err)
	}
	limit := fsm.PutLimit{Vhost: v.Number, Name: "max-queues", Value: 1}
	for _, step := range []struct {
		command fsm.Command
		code    fsm.Code
		changed bool
	}{
		{old, fsm.OK, false},
		{limit, fsm.OK, true},
		{limit, fsm.OK, false},
		{fsm.PutQueue{Vhost: v.Number, Name: "new"}, fsm.PreconditionFailed, false},
		{fsm.PutUser{Name: "needs feature level 2"}, fsm.PreconditionFailed, false},
		{fsm.DeleteQueue{Vhost: v.Number, Name: "old"}, fsm.OK, true},
	} {
		if r, changed := d.Try(step.command); r.Code != step.code || changed != step.changed {
			t.Errorf("%+v: got %+v and changed = %v", step.command, r, changed)
		}
	}
	if _, after := m.Hash(); after != before || m.Totals().Messages != 1 {
		t.Error("the machine changed")
	}
}
