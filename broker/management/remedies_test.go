package management_test

import "testing"

func TestRefusalsNameTheRemedy(t *testing.T) {
	n := start(t)
	for _, c := range []struct{ section, members, want string }{
		{"policies", `"pattern":"","definition":{"max-lenght":1}`, "did you mean max-length?"},
		{"policies", `"pattern":"","definition":{"x-message_TTL":1}`, "did you mean message-ttl?"},
		{"policies", `"pattern":"","definition":{"colour":1}`, `policy setting"`},
		{"policies", `"pattern":"","definition":{"message-ttl":"60000"}`, "remove the quotes"},
		{"policies", `"pattern":"","definition":{"message-ttl":"soon"}`, `message TTL"`},
		{"queues", `"arguments":{"x-queue-type":"qourum"}`, "did you mean quorum?"},
		{"queues", `"arguments":{"x-max-length":"100000"}`, "remove the quotes around 100000"},
		{"queues", `"arguments":{"x-single-active-consumer":"true"}`, "remove the quotes around true"},
	} {
		n.steps([]step{
			{"PUT", "/api/" + c.section + "/%2F/n", "{" + c.members + "}", 400, c.want},
			{"POST", "/api/definitions/%2F", `{"` + c.section + `":[{"name":"n",` + c.members + "}]}", 400, c.want},
		})
	}
}

func TestQueueNameDoesNotSuggestToRemoveQuotes(t *testing.T) {
	const path = "/api/queues/%2F/invalid%20arg%20'note'%20:%20%7Bunacceptable_type,longstr%7D"
	start(t).steps([]step{
		{"PUT", path, `{"arguments":{"note":"true","x-max-length":-1}}`, 400, `{value_negative,-1}"`},
		{"PUT", path, `{}`, 201, ""},
		{"PUT", path, `{"arguments":{"note":"true","x-max-length":1}}`, 400, `current is none"`},
	})
}
