package migrate

import (
	"strings"
	"testing"
)

func TestLoginDifferencesAreReported(t *testing.T) {
	d, err := parseDefinitions([]byte(`{"users":[{"name":"1.2=\\<\\<22\\>\\>"}],"topic_permissions":[
		{"user":"limited","vhost":"/","exchange":"amq.topic","write":"^orders\\."},
		{"user":"orders","vhost":"/","exchange":"amq.topic","write":"^dead\\.{username}"},
		{"user":"elsewhere","vhost":"v","exchange":"amq.topic","write":""}]}`))
	if err != nil {
		t.Fatal(err)
	}
	var queues []*queue
	for _, kind := range []string{"topic", "direct"} {
		queues = append(queues, &queue{queueID: queueID{"/", kind},
			Arguments: objectOf(map[string]string{"x-dead-letter-exchange": "amq." + kind, deadLetterKey: "dead.orders"})})
	}
	for _, plugins := range [][]string{nil, {"rabbitmq_auth_backend_oauth2", "rabbitmq_auth_backend_ldap",
		"rabbitmq_auth_backend_http", "rabbitmq_auth_mechanism_ssl"}} {
		var r remarks
		r.noteLogins(usage{plugins: plugins}, d, queues)
		report, enabled := strings.Join(lines(r.differences), "\n"), plugins != nil
		for text, want := range map[string]bool{`user "limited", such as "dead.orders"`: true, `user "1.2=`: true,
			`user "orders"`: false, "elsewhere": false, "the tag ldap": enabled, "--auth-http-only": enabled, `"direct"`: false,
			"write:VHOST/EXCHANGE/KEY": enabled, "token expires": enabled, "distinguished-name": enabled} {
			if strings.Contains(report, text) != want {
				t.Errorf("%q should appear: %t, in\n%s", text, want, report)
			}
		}
	}
}
