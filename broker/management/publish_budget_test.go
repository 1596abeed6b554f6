package management_test

import (
	"io"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
)

func TestPublishAboveMemoryBudgetIsRefused(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.root.Must("PUT", "/api/queues/%2F/q", "")
		request := func(size int) string {
			return strings.Replace(message("q", "{}"), "hello", strings.Repeat("x", size), 1)
		}
		const refusal = "exceeds the limit of 2097152 for a memory budget of 64 MiB"
		for _, c := range []webtest.Client{w.root, w.relayed.As(webtest.Root)} {
			c.Expect("POST", publishPath, request(2<<20), 413, refusal)
		}
		// The advice must cover the whole request, not the part that had arrived.
		undeclared := io.MultiReader(strings.NewReader(request(10<<20 - 1000)))
		if got := w.root.Stream("POST", publishPath, undeclared); got.Status != 413 || !strings.Contains(got.Body, refusal) ||
			!strings.Contains(got.Body, "raise --memory to 160MiB") {
			t.Errorf("without a declared size: %d %s", got.Status, got.Body)
		}
		w.root.Expect("POST", takePath, takeAll, 200, "[]")
		w.root.Expect("POST", publishPath, request(1<<20+1), 200, "true")
	}, func(c *server.Config) { c.Memory.Budget = 64 << 20 })
}
