package amqp_test

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// repeatedFiles lists the test files that a regular run repeats with each value of -via: those
// about the state of a session. With -short, only the first of each list is repeated.
var repeatedFiles = map[string][]string{
	"direct":   {"transaction", "ack", "channel", "confirm", "reply", "queue_lifecycle", "publish", "alarm", "uploads"},
	"follower": {"confirm", "transaction", "close", "consume", "prefetch", "publish", "reply", "alarm", "uploads"},
}

var testDeclaration = regexp.MustCompile(`(?m)^func (Test\w+)\(`)

// TestOtherPaths runs a share of the other tests again with -via, in a child process.
func TestOtherPaths(t *testing.T) {
	if *via != "" || *against != "" {
		t.Skip("the flags already say where the tests connect")
	}
	t.Parallel()
	for way, files := range repeatedFiles {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			if testing.Short() {
				files = files[:1]
			}
			var names []string
			for _, file := range files {
				source, err := os.ReadFile(file + "_test.go")
				noError(t, err)
				for _, match := range testDeclaration.FindAllSubmatch(source, -1) {
					names = append(names, string(match[1]))
				}
			}
			child := exec.CommandContext(t.Context(), os.Args[0], "-via", way, "-test.short", "-test.timeout", "10m",
				fmt.Sprint("-real=", *realTime), "-test.run", "^("+strings.Join(names, "|")+")$")
			if output, err := child.CombinedOutput(); err != nil || len(names) == 0 {
				t.Errorf("%d tests with -via %s: %v\n%s", len(names), way, err, output)
			}
		})
	}
}
