package brokertest

import (
	"testing"

	"github.com/warrenmq/warren/broker/server"
)

// The addresses are not bound, like those of stopped nodes, and are more than package loopback has.
func TestReservedAddressesAreNotAssignedAgain(t *testing.T) {
	seen := map[string]bool{}
	for range 103 {
		var c server.Config
		if err := reserveAddresses(&c); err != nil {
			t.Fatal(err)
		}
		defer releaseAddresses(&c)
		for _, address := range addressesOf(&c) {
			if seen[*address] {
				t.Fatalf("%s was assigned twice", *address)
			}
			seen[*address] = true
		}
	}
}
