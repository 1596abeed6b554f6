package digest

import "testing"

// Nodes of different releases compare their hashes, so these values must never change.
func TestValuesArePinned(t *testing.T) {
	for name, c := range map[string]struct{ got, want uint64 }{
		"Mix":    {Mix(SeedState, 1), 0x8381ab0e4bae17ae},
		"Bytes":  {Bytes(SeedMessage, []byte("a")), 0x43cc7b70d7658539},
		"String": {String(SeedMessage, "a"), 0x43cc7b70d7658539},
		"Bools":  {Bools(SeedQueue, true, false, true), 0x3b87cbbfe8bafd57},
	} {
		if c.got != c.want {
			t.Errorf("%s = %#x, want %#x", name, c.got, c.want)
		}
	}
}

func TestOrderAndBoundariesMatter(t *testing.T) {
	if Mix(Mix(SeedState, 1), 2) == Mix(Mix(SeedState, 2), 1) {
		t.Error("swapping two words did not change the hash")
	}
	if String(String(SeedState, "ab"), "c") == String(String(SeedState, "a"), "bc") {
		t.Error("moving the boundary between two strings did not change the hash")
	}
}
