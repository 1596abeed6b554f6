package diagnosis

import (
	"strings"
	"testing"
)

func TestDeclarationWarnings(t *testing.T) {
	type table = map[string]any
	exists := func(name string) bool { return name == "there" }
	queue := func(d Declaration) []string { return d.QueueWarnings("") }
	inQuorumVhost := func(d Declaration) []string { return d.QueueWarnings("quorum") }
	policy := func(d Declaration) []string { return d.PolicyWarnings("all") }
	exchange, binding := Declaration.ExchangeWarnings, Declaration.BindingWarnings
	for _, c := range []struct {
		check     func(Declaration) []string
		arguments table
		want      string
	}{
		{queue, table{"x-dead-letter-exchnage": "there"}, "write x-dead-letter-exchange"},
		{queue, table{"x-mesage-ttl": 1}, "write x-message-ttl"},
		{queue, table{"X_Max_Length": 1}, "write x-max-length"},
		{queue, table{"max-length-bytes": 1}, "write x-max-length-bytes"},
		{queue, table{"x-delayed-retry-mn": 1}, "write x-delayed-retry-min"},
		{queue, table{"alternate-exchange": "there"}, "an argument of exchanges"},
		{queue, table{"x-owner": "a", "x-ha-policy": "all", "x-initial-cluster-size": 3, "x-max-age": "1h"}, ""},
		{queue, table{"x-dead-letter-exchange": "nosuch"}, `exchange "nosuch" does not exist`},
		{queue, table{"x-dead-letter-exchange": "there", "x-dead-letter-routing-key": "any"}, ""},
		{queue, table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "nosuch"}, `queue "nosuch" does not exist`},
		{queue, table{"x-overflow": "reject-publish-dlx"}, ""},
		{queue, table{"x-overflow": "reject-publish-dlx", "x-queue-type": "quorum"}, "acts as drop-head"},
		{inQuorumVhost, table{"x-overflow": "reject-publish-dlx"}, "acts as drop-head"},
		{inQuorumVhost, table{"x-overflow": "reject-publish-dlx", "x-queue-type": "classic"}, ""},
		{exchange, table{"x-alternate-exchange": "there"}, "write alternate-exchange"},
		{exchange, table{"alternate-exchange": "nosuch"}, `exchange "nosuch" does not exist`},
		{exchange, table{"x-dead-letter-exchange": "there"}, "an argument of queues"},
		{binding, table{"x_match": "any"}, "write x-match"},
		{binding, table{"x-match": "any", "match": 1, "batch": 2}, ""},
		{policy, table{"dead-letter-exchange": "nosuch"}, `exchange "nosuch" does not exist`},
		{policy, table{"overflow": "reject-publish-dlx"}, "acts as drop-head"},
	} {
		got := c.check(Declaration{c.arguments, exists, exists})
		if len(got) != min(len(c.want), 1) || !strings.Contains(strings.Join(got, ""), c.want) {
			t.Errorf("%v: got %q, want %q", c.arguments, got, c.want)
		}
	}
}

func TestTagWarnings(t *testing.T) {
	for tag, want := range map[string]string{"adminstrator": "administrator", "Administrator": "administrator",
		"admin": "administrator", "monitor": "monitoring", "policy-maker": "policymaker", "management": "", "billing": ""} {
		if got := strings.Join(TagWarnings([]string{tag}), ""); (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", tag, got, want)
		}
	}
}
