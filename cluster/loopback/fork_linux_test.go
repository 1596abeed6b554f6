package loopback

import (
	"context"
	"net"
	"os/exec"
	"sync"
	"testing"
)

func TestAddressIsFreeWhileProcessesStart(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	var starting sync.WaitGroup
	defer starting.Wait()
	defer stop()
	starting.Go(func() {
		for ctx.Err() == nil {
			if err := exec.Command("true").Run(); err != nil {
				t.Error(err)
				return
			}
		}
	})
	for range 2000 {
		addresses, err := Addresses(1)
		if err != nil {
			t.Fatal(err)
		}
		l, err := net.Listen("tcp", addresses[0])
		if err != nil {
			t.Fatal(err)
		}
		_ = l.Close() // a child may still have it, but Addresses then skips the port
	}
}
