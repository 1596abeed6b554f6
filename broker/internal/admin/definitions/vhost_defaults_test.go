package definitions

import (
	"strings"
	"testing"
)

func TestVhostGetsAllPoliciesButOnlyTheFirstLimits(t *testing.T) {
	list, err := ParseVhostDefaults(`[{"vhosts": "^a", "limits": {"max-queues": 1, "max-connections": null}},
		{"vhosts": "b", "limits": {"max-queues": 2, "max-connections": 2}, "operator_policy": {"name": "p", "definition": {"max-length": 1}}}]`)
	if err != nil {
		t.Fatal(err)
	}
	for vhost, want := range map[string]int{"a": 1, "ab": 2, "b": 3, "c": 0} {
		if got := len(list.Changes(vhost)); got != want {
			t.Errorf("vhost %s gets %d changes, want %d", vhost, got, want)
		}
	}
}

func TestInvalidVhostDefaults(t *testing.T) {
	for text, want := range map[string]string{
		`[{"limits": {"max-queues": "1"}}]`: "cannot have the string",
		`[] []`:                             "text follows",
		`[{"vhost": "a"}]`:                  `unknown field "vhost"`,
		`[{}, {"vhosts": "("}]`:             "entry 2",
		`[{"limits": {"max-queue": 1}}]`:    "max-queue",
		`[{"operator_policy": {"name": "p", "definition": {"dead-letter-exchange": "x"}}}]`: "operator policy",
	} {
		if _, err := ParseVhostDefaults(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}
