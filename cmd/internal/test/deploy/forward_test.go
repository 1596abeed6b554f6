//go:build kubernetes && linux

package deploy

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// forward runs kubectl port-forward until the test ends, and returns the local address.
func (n namespace) forward(pod, port string) string {
	cmd := exec.CommandContext(n.t.Context(), "kubectl", "--namespace", n.ns, "port-forward", "--address=127.0.0.1", "pod/"+pod, ":"+port)
	stdout, err := cmd.StdoutPipe()
	check(n.t, err)
	check(n.t, cmd.Start())
	n.t.Cleanup(func() { _ = cmd.Wait() }) // it is killed
	line, err := bufio.NewReader(stdout).ReadString('\n')
	check(n.t, err)
	return regexp.MustCompile(`127\.0\.0\.1:\d+`).FindString(line)
}

// These are the steps of docs/operate/kubernetes.md.
func TestCommandLineThroughAPortForward(t *testing.T) {
	t.Parallel()
	r := newRelease(t, "warren", "forward")
	r.helm()
	nodes, _ := r.rollOut()
	dir, password := t.TempDir(), defaultApplication(r).password
	check(t, os.WriteFile(filepath.Join(dir, "nsswitch.conf"), []byte("hosts: files\n"), 0o644))
	outside := func(args ...string) (string, error) { // without the cluster's DNS
		cmd := exec.Command("unshare", append([]string{"--mount", "sh", "-ec",
			`mount --bind nsswitch.conf /etc/nsswitch.conf; exec "$WARREN_BINARY" "$@"`, "sh"}, args...)...)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "WARREN_USER=warren", "WARREN_PASSWORD="+password)
		return output(cmd)
	}
	var leader, follower string
	for _, m := range expectMembers(t, nodes[0], 3).Members {
		if m.State == "leader" {
			leader = m.ID
		} else {
			follower = m.ID
		}
	}

	_, err := outside("list", "queues", "--servers", r.forward(follower, "5670"))
	for _, want := range []string{"cannot be reached from here", "lookup " + leader + ".warren-headless", "port forward"} {
		wantError(t, err, want)
	}

	servers := "--servers=" + r.forward(leader, "5670")
	_, err = outside("declare", "queue", "forwarded", servers)
	check(t, err)
	if out, err := outside("list", "queues", servers); !strings.Contains(out, "forwarded") {
		t.Errorf("got %q and %v, want the queue", out, err)
	}
	_, err = outside("backup", "--http", r.forward(leader, "15672"), "--to", "warren.backup")
	check(t, err)
}
