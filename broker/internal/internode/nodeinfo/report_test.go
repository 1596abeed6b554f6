package nodeinfo

import (
	"context"
	"errors"
	"io"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/cluster"
)

// fakeCluster has a member of each kind. Its value is the description of the current one.
type fakeCluster []byte

func (fakeCluster) Self() cluster.Member { return cluster.Member{Server: "self"} }

func (fakeCluster) Members() (list []cluster.Member) {
	for _, name := range []string{"self", "current", "older", "stopped"} {
		list = append(list, cluster.Member{NodeID: name, Server: name, Raft: name + ":1"})
	}
	return list
}

func (c fakeCluster) Describe(_ context.Context, server string) ([]byte, error) {
	switch server {
	case "older":
		return nil, errors.ErrUnsupported
	case "stopped":
		return nil, io.EOF
	}
	return c, nil
}

func TestCollectTellsOlderFromStoppedMembers(t *testing.T) {
	report := NewMeter().Report([]Listener{{Protocol: AMQPS, Address: "a:1", TLS: true}}, Figures{"mem_limit": 7})
	want := map[string]Report{"current": report, "older": {Listeners: []Listener{{Protocol: Clustering, Address: "older:1"}}}}
	if got := Collect(t.Context(), fakeCluster(report.Encode())); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// distantCluster has members that are 50 ms away, with clocks that are a minute ahead.
type distantCluster struct{ fakeCluster }

func (distantCluster) Describe(context.Context, string) ([]byte, error) {
	<-time.After(50 * time.Millisecond)
	report := Report{Time: time.Now().Add(time.Minute)}
	<-time.After(50 * time.Millisecond)
	return report.Encode(), nil
}

func TestCollectMeasuresClocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := Collect(t.Context(), distantCluster{})["current"]
		if r.ClockOffset != time.Minute || r.ClockError != 50*time.Millisecond {
			t.Errorf("got %v ± %v", r.ClockOffset, r.ClockError)
		}
	})
}

func TestMemoryClassesAddUpToMemoryUsed(t *testing.T) {
	report := NewMeter().Report(nil, nil)
	rest := report.Figures["mem_used"]
	for class, bytes := range report.Memory {
		if bytes > rest {
			t.Fatalf("%s exceeds the rest of %d bytes: %v", class, rest, report.Memory)
		}
		rest -= bytes
	}
	if rest != 0 || report.Memory["heap_objects"] == 0 {
		t.Errorf("%d bytes are missing from %v", rest, report.Memory)
	}
}

// FuzzCollect checks that a member counts as running whatever its description holds.
func FuzzCollect(f *testing.F) {
	f.Add(NewMeter().Report(nil, nil).Encode())
	f.Fuzz(func(t *testing.T, description []byte) {
		if _, ok := Collect(t.Context(), fakeCluster(description))["current"]; !ok {
			t.Error("the member is missing")
		}
	})
}
