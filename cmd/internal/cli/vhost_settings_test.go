package cli

import "testing"

func TestSetVhostChangesOnlyWhatIsGiven(t *testing.T) {
	nodeWithQueue(t)
	expectOutput(t, "set vhost v --default-queue-type lazy", 2, "must be one of")
	expectOutput(t, "set vhost ", 2, "is empty") // the last argument is ""
	expectOutput(t, "set vhost v --default-queue-type quorum --tags a,b --protected", 0, "created virtual host v")
	expectOutput(t, "set vhost v --description orders --delay-header delayed-exchanges", 0, "set virtual host v")
	expectOutput(t, "declare queue typed --durable --vhost v", 0, "declared")
	expectOutput(t, "list queues typed --vhost v", 0, `{"x-queue-type":"quorum"}`)
	expectOutput(t, "delete vhost v", 1, "protected from deletion")

	expectOutput(t, "set vhost v --default-queue-type none", 0, "set virtual host v")
	expectOutput(t, "set vhost v --no-protected", 0, "set virtual host v")
	expectOutput(t, "set vhost v --no-protected", 0, "nothing changed")
	expectOutput(t, "declare queue plain --durable --vhost v --argument x-max-length=1", 0, "declared")
	expectOutput(t, "list queues plain --vhost v", 0, `{"x-max-length":1}`)
	runSteps(t, step{line: "set vhost v --default-queue-type classic"}, step{line: "set vhost v --default-queue-type none"})
	expectOutput(t, "delete vhost v --yes", 0, "deleted")
}

func TestSettingsWithoutEffectAreReported(t *testing.T) {
	nodeWithQueue(t)
	expectOutput(t, "set policy p ^z federation-upstream-set=all federation-upstream=a message-ttl=60000", 0,
		"warning: federation-upstream has no effect: it cannot be combined with federation-upstream-set")
	expectOutput(t, "set topic-permission guest amq.topc --write a", 0, "warning: there is no exchange amq.topc")
	expectOutput(t, "declare queue r --argument x-delayed-retry-min=5s", 1, "write x-delayed-retry-min=5000")
	expectOutput(t, "declare queue q --argument x-consumer-timeout=1000", 1, "inequivalent arg 'x-consumer-timeout'")
}
