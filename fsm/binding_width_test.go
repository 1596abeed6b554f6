package fsm_test

import (
	"testing"

	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/fsm/internal/base/table"
)

func TestNarrowNumbersFindWideBindingFromLevel3(t *testing.T) {
	d, err := fsm.New(fsm.Options{}).Draft()
	if err != nil {
		t.Fatal(err)
	}
	v, _ := d.Vhost("/")
	wide := fsm.PutBinding{Vhost: v.Number, Source: "amq.headers", Destination: "q",
		Arguments: table.AppendLong(nil, "n", -1)}
	narrow := fsm.DeleteBinding(wide)
	narrow.Arguments = (&table.Field{Name: "n", Tag: 'b', Value: []byte{0xff}}).Append(nil)
	d.Try(fsm.PutQueue{Vhost: v.Number, Name: "q"})
	d.Try(wide)
	for level := uint16(1); level <= 3; level++ {
		d.Try(fsm.RaiseFeatureLevel{Level: level})
		if _, deleted := d.Try(narrow); deleted != (level == 3) {
			t.Errorf("at level %d, deleted = %v", level, deleted)
		}
	}
}
