package fsm

import (
	"fmt"
	"sync"
	"testing"
)

func TestDeclarationsThatAppearDuringTheirCheckCountOnce(t *testing.T) {
	const queues = 500
	w, _ := newStreamHarness(t)
	w.limit("max-queues", queues+1)
	var parts []Command
	for i := range queues {
		parts = append(parts, PutQueue{Vhost: 1, Name: fmt.Sprint(i), Durable: true})
	}
	var checker sync.WaitGroup
	checker.Go(func() {
		for growth := uint64(1); growth > 0 && t.Context().Err() == nil; {
			var r Result
			if growth, r = w.CheckDeclarations(1, "super", parts); r.Code != OK {
				t.Errorf("the check failed: %s", r.Message)
			}
		}
	})
	t.Cleanup(checker.Wait)
	for _, c := range parts {
		w.do(c)
	}
}
