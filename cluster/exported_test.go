package cluster

import (
	"reflect"
	"testing"
)

func TestMemberConversionKeepsEveryGossipedField(t *testing.T) {
	m := Member{
		NodeID: "n1", Server: "n1@1", ClusterID: "c", Raft: "r", Gossip: "g",
		Clients: Addresses{"n", "a", "h"}, Version: "v", Commands: 1, Empty: true, Boots: 2,
	}
	fields := reflect.ValueOf(m)
	for i := range fields.NumField() {
		name := fields.Type().Field(i).Name
		if fields.Field(i).IsZero() && name != "Voter" && name != "Leader" {
			t.Errorf("this test does not set Member.%s", name)
		}
	}
	if got := exportMember(importMember(m)); got != m {
		t.Errorf("got %+v, want %+v", got, m)
	}
}
