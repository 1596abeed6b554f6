package loopback

import (
	"net"
	"slices"
	"testing"
)

func TestAddressesAreFreeAndUnique(t *testing.T) {
	all := map[string]bool{}
	for range 20 {
		some, err := Addresses(15)
		if err != nil || len(some) != 15 {
			t.Fatal(some, err)
		}
		for _, a := range some {
			if all[a] {
				t.Errorf("%s was returned twice", a)
			}
			all[a] = true
			l, err := net.Listen("tcp", a)
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
		}
	}
}

func TestPortsAreReusedAfterWraparound(t *testing.T) {
	first, err := Addresses(1)
	if err != nil {
		t.Fatal(err)
	}
	taken, err := net.Listen("tcp", first[0]) // Addresses must skip this port
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	for range 3 {
		some, err := Addresses(400)
		if err != nil || slices.Contains(some, first[0]) {
			t.Fatal(len(some), err)
		}
	}
	if len(held) > maxBlocks {
		t.Errorf("holding %d blocks, want at most maxBlocks", len(held))
	}
}

func TestTooManyAddressesFails(t *testing.T) {
	if some, err := Addresses(maxBlocks * blockSize * 2); err == nil {
		t.Errorf("got %d addresses, want an error", len(some))
	}
}
