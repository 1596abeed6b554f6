package cluster

import (
	"errors"
	"strings"
	"testing"
)

func TestMemberDescribesItself(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		nodes := startThree(t, configs)
		leaderOf(t, nodes)
		asking, asked := nodes[0], nodes[1]
		server := asked.Self().Server
		if _, err := asking.Describe(t.Context(), server); !errors.Is(err, errors.ErrUnsupported) {
			t.Errorf("without a description: %v", err)
		}
		longest := strings.Repeat("x", MaxDescription)
		asked.SetDescription(func() []byte { return []byte(longest) })
		if got, err := asking.Describe(t.Context(), server); err != nil || string(got) != longest {
			t.Errorf("got %d bytes, %v", len(got), err)
		}
	})
}
