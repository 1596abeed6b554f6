package cluster

import (
	"context"
	"errors"
	"testing"
)

func TestSnapshotSupersededByAnInstallIsNoFailure(t *testing.T) {
	var newest uint64
	s := &snapshotter{
		report: func() Report { return Report{} },
		newest: func() (uint64, error) { return newest, nil },
		raftSnapshot: func(context.Context) error {
			newest = 100
			return errors.New("the log segment has been removed")
		},
	}
	if err := errors.Join(s.take(t.Context()), s.err()); err != nil {
		t.Errorf("during the install: %v", err)
	}
	if s.take(t.Context()) == nil {
		t.Error("a later failure was ignored")
	}
}
