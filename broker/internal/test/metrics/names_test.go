package metrics_test

import (
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/server"
)

var labelName = regexp.MustCompile(`(\w+)="`)

func TestNamesTypesAndLabelsAreRabbitMQs(t *testing.T) {
	monitor(t, 10, func(t *testing.T, m monitored) {
		want, err := os.ReadFile("../../admin/metrics/testdata/rabbitmq.txt")
		m.check(err)
		for _, n := range m.Nodes {
			served, metric := map[string]bool{}, ""
			for line := range strings.Lines(m.Client("127.0.0.1", n).Must(http.MethodGet, "/metrics", "").Body) {
				if rest, ok := strings.CutPrefix(line, "# TYPE "); ok {
					metric = strings.TrimSpace(rest)
				} else if line[0] != '#' {
					signature := metric
					for _, label := range labelName.FindAllStringSubmatch(line, -1) {
						signature += " " + label[1]
					}
					served[signature] = true
				}
			}
			for line := range strings.Lines(string(want)) {
				if line = strings.TrimSpace(line); line[0] != '#' && !served[line] {
					t.Errorf("%s does not serve %s", n.ID, line)
				}
			}
		}
	}, func(c *server.Config) { c.Memory = server.Divide(8 << 30) })
}
