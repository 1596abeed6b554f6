package cli

import (
	"strings"
	"testing"
)

func TestFederationCommands(t *testing.T) {
	nodeWithQueue(t)
	const set = "federation upstreams set "
	warren(t, "", "declare", "vhost", "east")
	expectOutput(t, set+"1 max-hops=2 queue=7 trust-user-id=true --uri amqp:///east", 0, `set federation-upstream "1"`)
	expectOutput(t, "federation upstreams list", 0, `{"max-hops":2,"queue":"7","trust-user-id":true,"uri":"amqp:///east"}`)

	const uri = "amqp://u:s3cret@127.0.0.1:1" // no policy names its upstream, so it is never dialled
	warren(t, "\ufeff"+uri+"/a "+uri+"/b\r\n", strings.Fields(set+"unused --uri-file -")...)
	out := expectOutput(t, "federation upstreams list --json", 0, `"amqp://u:********@127.0.0.1:1/b"`) +
		expectOutput(t, set+"x "+uri+"?heartbeat=5", 2, "--uri-file") +
		expectOutput(t, set+"x max-hops=many --uri "+uri, 1, "max-hops")
	if strings.Contains(out, "s3cret") {
		t.Errorf("the password is printed: %s", out)
	}
	expectOutput(t, set+"unused message-ttl=0 --uri amqp://?a=1&b=2", 0, "warning: with a message-ttl of 0")
	expectOutput(t, "federation upstreams list", 0, "a=1&b=2")
	expectOutput(t, set+"x", 2, "needs --uri")
	expectOutput(t, set+"x --uri-file -", 2, "empty")
	expectOutput(t, set+"x expires=1 expires=2", 2, "twice")

	expectOutput(t, "federation sets set 2 1 typo", 0, `warning: there is no upstream "typo"`)
	expectOutput(t, "federation sets set 2 1", 0, "set federation-upstream-set")
	expectOutput(t, "federation sets list", 0, `[{"upstream":"1"}]`)
	expectOutput(t, "set policy p ^amq.fanout$ federation-upstream-pattern=(", 0, "warning: federation-upstream-pattern has no effect")
	expectOutput(t, "federation sets set empty typo", 0, "")
	expectOutput(t, "delete policy p", 0, `no longer gives federation-upstream-pattern=( to exchange "amq.fanout"`)
	for selector, selects := range map[string]bool{"=1": true, "=2": false, "-set=all": true, "-set=2": true,
		"-set=1": false, "-set=empty": false, "-pattern=^un": true, "-pattern=^x": false} {
		out := expectOutput(t, "set policy p ^none$ federation-upstream"+selector, 0, "set policy")
		if selects && out != "set policy p\n" || !selects && !strings.Contains(out, "selects no upstream") {
			t.Errorf("%s: got %q", selector, out)
		}
	}
	expectOutput(t, "set policy p ^amq.fanout$ federation-upstream-set=2", 0, "set policy")
	_, row, _ := strings.Cut(expectOutput(t, "federation links", 0, "exchange  amq.fanout  1"), "\n")
	id, _, _ := strings.Cut(row, " ")
	expectOutput(t, "federation links --down --json", 0, "[]\n")
	expectOutput(t, "federation links --vhost v", 1, "no virtual host v")
	expectOutput(t, "federation restart "+id, 0, "restarted link")
	expectOutput(t, "federation restart --take-over "+id, 0, "whether it has taken over")
	expectOutput(t, "federation restart none", 1, `no link "none" in virtual host /`)
	expectOutput(t, "federation sets delete 2", 0, "deleted")
	expectOutput(t, "federation upstreams delete 1", 0, "deleted")
	expectOutput(t, "federation upstreams delete 1", 1, `no federation-upstream "1"`)
}
