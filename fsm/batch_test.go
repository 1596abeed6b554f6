package fsm

import (
	"errors"
	"testing"
)

func TestCheckRejectsUndecodableCommands(t *testing.T) {
	for _, c := range []Command{PutBinding{Kind: 7}, DeleteBinding{Kind: 2}, Settle{Kind: 9}} {
		if err := Check(c); !errors.Is(err, ErrEntry) {
			t.Errorf("Check(%+v) = %v, want ErrEntry", c, err)
		}
	}
	for _, c := range []Command{PutBinding{Kind: ToExchange, Key: "k"}, PutQueue{Name: "q"}, MemberBoots{}, Purge{Held: []Run{{From: 1, To: 2}, {From: 4, To: 4}}}} {
		if err := Check(c); err != nil {
			t.Errorf("Check(%+v) = %v, want nil", c, err)
		}
	}
}
