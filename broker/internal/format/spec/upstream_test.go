package spec

import (
	"fmt"
	"strings"
	"testing"
)

func TestSetOverridesOnlyItsKeys(t *testing.T) {
	u, err := ParseUpstream(`{"uri": ["amqp://a", "amqp://b/%2f", "amqp:///v"], "exchange": "e", "max-hops": 3, "expires": 5,
		"trust-user-id": true, "queue-type": "Quorum", "ack-mode": "", "prefetch-count": 0, "reconnect-delay": 0}`, "own")
	if err != nil || u.URIs[0].Vhost != "own" || u.URIs[1].Vhost != "/" || u.URIs[2].Vhost != "v" {
		t.Fatal(u, err)
	}
	set, err := ParseSet(`[{"upstream": "u", "queue": "q", "trust-user-id": false, "resource-cleanup-mode": "never"}]`)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := fmt.Sprint(set[0].Apply(u.LinkSettings)), "{e q  1000 1s 3 false 5 -1 quorum true}"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

var invalidUpstreams = map[string]string{
	`null`:                                "JSON object",
	`{}`:                                  "uri is missing",
	`{"url": "amqp://u:s3cret@a"}`:        `unknown key "url"`,
	`{"uri": "http://u:s3cret@a"}`:        "must start with amqp",
	`{"uri": "amqp://", "max-hops": -1}`:  "max-hops must be",
	`{"uri": "amqp://", "queue-type": 1}`: "queue-type must be",
	`["a"]`:                               "must be a list such as",
	`[{"upstream": "a"}, {}]`:             "entry 2: upstream is missing",
	`[{"upstream": "a", "uri": "amqp://u:s3cret@a"}]`: `unknown key "uri"`,
}

func TestInvalidUpstreamsAndSets(t *testing.T) {
	for value, want := range invalidUpstreams {
		_, err := ParseUpstream(value, "/")
		if value[0] == '[' {
			_, err = ParseSet(value)
		}
		if text := fmt.Sprint(err); !strings.Contains(text, want) || strings.Contains(text, "s3cret") {
			t.Errorf("%s: got %v, want %q", value, err, want)
		}
	}
}

func FuzzUpstream(f *testing.F) {
	for value := range invalidUpstreams {
		f.Add(value, value)
	}
	f.Add(`{"uri": "amqp://u:p@h", "max-hops": 2}`, `[{"upstream": "u", "prefetch-count": 9}]`)
	f.Fuzz(func(t *testing.T, value, set string) {
		members, _ := ParseSet(set)
		u, err := ParseUpstream(value, "/")
		if err != nil {
			return
		}
		for _, m := range append(members, Member{}) {
			if s := m.Apply(u.LinkSettings); len(u.URIs) == 0 || s.Prefetch < 1 || s.MaxHops < 1 || s.ReconnectDelay <= 0 {
				t.Errorf("%+v cannot run", s)
			}
		}
	})
}
