//go:build processes && unix

package failover

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

// backupCommands returns the shell commands of the manual's offline copy.
func backupCommands(t *testing.T) string {
	page, err := os.ReadFile("../../../../docs/operate/backup.md")
	proctest.Must(t, err)
	block := regexp.MustCompile("(?s)## Offline copy\n.*?```\n(.*?)```").FindSubmatch(page)
	if block == nil {
		t.Fatal("the manual has no backup commands")
	}
	return string(block[1])
}

// The documented commands work on a host that has no backup directory yet, and their copies restore
// messages that were purged afterwards.
func TestDocumentedBackupRestoresTheCluster(t *testing.T) {
	overlap(t)
	c := startCluster(t, 3)
	c.Declare("q")
	load := c.startLoad("", "q", 1, 500, 1)
	load.AwaitConfirms(50, minTimeout)
	published := load.Stop()

	stopAll := func() {
		for _, n := range c.nodes {
			n.Stop()
		}
	}
	stopAll()
	paths := strings.NewReplacer("/backup", `"$parent"`, "/var/lib/warren", `"$data"`)
	script := "systemctl() { :; }\n" + paths.Replace(backupCommands(t)) + `printf %s "$backup"`
	backups := map[*node]string{}
	for _, n := range c.nodes {
		shell := exec.Command("sh", "-euc", script)
		shell.Env = append(os.Environ(), "parent="+filepath.Join(t.TempDir(), "missing"), "data="+n.dir)
		shell.Stderr = t.Output()
		dir, err := shell.Output()
		c.check(err)
		backups[n] = string(dir)
	}

	c.Start(c.nodes...)
	c.Ready()
	_, err := c.Channel().Purge(t.Context(), "q")
	c.check(err)
	stopAll()

	for n, dir := range backups {
		n.dir = dir
	}
	c.Start(c.nodes...)
	c.Ready()
	c.ExpectKept("q", published)
}
