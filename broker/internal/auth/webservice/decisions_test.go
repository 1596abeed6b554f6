package webservice

import (
	"fmt"
	"testing"
)

func TestDecisionsAreBoundedAndReachACopy(t *testing.T) {
	var d, follower, late Decisions
	d.Watch(follower.Apply)
	queue, busyKey := digestOf(aboutResource, "queue"), digestOf(aboutTopic, "busy")
	d.record(queue, true)
	const keys = 10*recentDecisions + 7
	for i := range keys {
		d.record(digestOf(aboutTopic, fmt.Sprint(i)), i%2 == 0)
		d.record(busyKey, true)
	}
	late.Apply(d.Encode())
	for name, copied := range map[string]*Decisions{"original": &d, "follower": &follower, "late copy": &late} {
		if got, limit := len(copied.Encode())/decisionBytes, 2*recentDecisions+1; got > limit {
			t.Errorf("the %s has %d decisions, want at most %d", name, got, limit)
		}
		want := map[digest]bool{queue: true, busyKey: true}
		for i := keys - recentDecisions + 1; i < keys; i++ {
			want[digestOf(aboutTopic, fmt.Sprint(i))] = i%2 == 0
		}
		for question, allowed := range want {
			if got, known := copied.last(question); !known || got != allowed {
				t.Fatalf("the %s has allowed=%v and known=%v for a recent question, want allowed=%v", name, got, known, allowed)
			}
		}
	}
}

func FuzzApplyDecisions(f *testing.F) {
	f.Add(appendDecision(nil, digestOf(aboutTopic, ""), true))
	f.Add(appendDecision(nil, digestOf(subjects, ""), true))
	f.Fuzz(func(t *testing.T, encoded []byte) {
		var d Decisions
		d.Apply(encoded)
		if got := d.Encode(); len(got) > len(encoded) {
			t.Errorf("%x has become %x", encoded, got)
		}
	})
}
