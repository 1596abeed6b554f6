//go:build unix

package docs

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

const routingPage = "docs/use/routing.md"

// requireEmptyQueues fails if a queue received more messages than the page's examples consumed.
func (s *shell) requireEmptyQueues() {
	var queues []struct {
		Name     string
		Messages int
	}
	proctest.Must(s.t, json.Unmarshal([]byte(s.mustRun("warren list queues --json")), &queues))
	for _, q := range queues {
		if q.Messages != 0 {
			s.t.Errorf("queue %s has %d messages that the page does not show", q.Name, q.Messages)
		}
	}
}

func TestTableOfTopicPatterns(t *testing.T) {
	row := regexp.MustCompile("(?m)^\\| `(\\S+)` \\| `(.+)` \\| `(.+)` \\|$")
	rows := row.FindAllStringSubmatch(readFiles(t, ".md")[routingPage], -1)
	if len(rows) == 0 {
		t.Fatalf("%s has no table of patterns", routingPage)
	}
	s := newShell(t)
	s.startNode("warren serve")
	s.awaitNodes()
	s.mustRun("warren declare queue matches")
	for _, cells := range rows {
		pattern := cells[1]
		check := func(keys string, want bool) {
			for key := range strings.SplitSeq(keys, "`, `") {
				output := s.mustRun(fmt.Sprintf("warren publish amq.topic '%s' --body x --allow-unroutable", key))
				if got := !strings.Contains(output, "not routed"); got != want {
					t.Errorf("pattern %s matches %s: got %v, want %v", pattern, key, got, want)
				}
			}
		}
		s.mustRun(fmt.Sprintf("warren bind amq.topic matches --key '%s'", pattern))
		check(cells[2], true)
		check(cells[3], false)
		s.mustRun(fmt.Sprintf("warren unbind amq.topic matches --key '%s'", pattern))
	}
}
