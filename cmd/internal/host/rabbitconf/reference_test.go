package rabbitconf

import (
	flags "flag"
	"os"
	"strings"
	"testing"
)

var update = flags.Bool("update", false, "rewrite the reference page")

func markdown(table []rule) string {
	text := "| RabbitMQ | Warren |\n|---|---|\n"
	for _, r := range table {
		text += "| `" + strings.Join(strings.Fields(r.keys), "`, `") + "` | " + r.doc + " |\n"
	}
	return text
}

func TestReferenceIsCurrent(t *testing.T) {
	const path, marker = "../../../../docs/reference/rabbitmq-settings.md", "do not edit it. -->\n"
	page, err := os.ReadFile(path)
	must(t, err)
	head, _, _ := strings.Cut(string(page), marker)
	want := head + marker + "\n## Keys\n\nThe first row that matches applies. Any other key is refused.\n\n" + markdown(rules()) +
		"\n## TLS\n\nThese names follow a prefix such as `ssl_options.`.\n\n" + markdown(tlsRules())
	if *update {
		must(t, os.WriteFile(path, []byte(want), 0o644))
	} else if want != string(page) {
		t.Error("the page is outdated; run go generate ./cmd/internal/host/rabbitconf")
	}
}
