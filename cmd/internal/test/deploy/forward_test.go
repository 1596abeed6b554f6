//go:build kubernetes && linux

package deploy

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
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
	expect := func(want *regexp.Regexp, args ...string) {
		t.Helper()
		eventually(t, func() error {
			if err := nodes[0].lead(); err != nil {
				return err
			}
			out, err := outside(args...)
			if got := fmt.Sprint(out, err); !want.MatchString(got) {
				return fmt.Errorf("got %q, want %q", got, want)
			}
			return nil
		})
	}

	leader, succeeds := r.forward("warren-0", "5670"), regexp.MustCompile(`<nil>$`)
	expect(succeeds, "declare", "queue", "forwarded", "--servers", leader)
	expect(regexp.MustCompile(`forwarded`), "list", "queues", "--servers", leader)
	expect(regexp.MustCompile(`forwarded`), "list", "queues", "--servers", r.forward("warren-1", "5670")) // a follower relays it
	expect(succeeds, "backup", "--http", r.forward("warren-0", "15672"), "--to", "warren.backup")
}
