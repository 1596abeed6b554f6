package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

const pageSize = 100

// source fetches an answer from the cluster.
type source func(context.Context) ([]byte, error)

// read measures fetching an answer. It is checked afterwards, so that decoding it does not delay
// the probe.
func (c *cluster) read(ctx context.Context, fetch source, check func([]byte) error) (sample, error) {
	return c.repeat(func() (sample, error) {
		var answer []byte
		s, err := c.measureRead(ctx, func(ctx context.Context) (err error) {
			answer, err = fetch(ctx)
			return err
		})
		if err != nil {
			return s, err
		}
		s.note = fmt.Sprintf("%d bytes", len(answer))
		return s, check(answer)
	})
}

// fromHTTP returns a source that asks the leader for a path.
func (c *cluster) fromHTTP(path string) source {
	return func(ctx context.Context) (answer []byte, err error) {
		err = c.get(ctx, path, &answer)
		return answer, err
	}
}

// fromList returns a source that runs the measured binary's list command, whose paging is a part of
// the cost.
func (c *cluster) fromList(kind string) source {
	return func(ctx context.Context) ([]byte, error) {
		command := exec.CommandContext(ctx, c.warren, "list", kind, "--json", "--vhost", vhost,
			"--servers", strings.Join(c.nodes.Servers(), ","), "--timeout", c.timeout.String())
		command.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "WARREN_") })
		answer, err := command.Output()
		if failed, ok := errors.AsType[*exec.ExitError](err); ok {
			err = errors.Join(ctx.Err(), fmt.Errorf("%w: %s", err, failed.Stderr))
		}
		return answer, err
	}
}

// decoded turns a check of a value into a check of its JSON.
func decoded[T any](check func(T) error) func([]byte) error {
	return func(answer []byte) error {
		var value T
		if err := json.Unmarshal(answer, &value); err != nil {
			return err
		}
		return check(value)
	}
}

type queueRow struct{ Name string }

type bindingRow struct{ Source, Destination string }

// checkQueues checks that rows consists of the first n queues and a number of others.
func checkQueues(rows []queueRow, n, others int) error {
	listed := map[string]bool{}
	for _, r := range rows {
		listed[r.Name] = true
	}
	for i := range n {
		if !listed[queueName(i)] {
			return fmt.Errorf("%s is not listed", queueName(i))
		}
	}
	return expect("queues listed", len(rows), n+others)
}

// checkBindings checks that rows holds exactly topology's bindings, apart from those of the default
// exchange.
func (c *cluster) checkBindings(rows []bindingRow) error {
	rows = slices.DeleteFunc(rows, func(r bindingRow) bool { return r.Source == "" })
	listed := map[bindingRow]bool{}
	for _, r := range rows {
		listed[r] = true
	}
	for i := range c.n {
		if q := queueName(i); !listed[bindingRow{headersExchange, q}] || !listed[bindingRow{topicExchange, q}] {
			return fmt.Errorf("a binding of %s is not listed", q)
		}
	}
	return expect("bindings listed", len(rows), 2*c.n)
}

func (c *cluster) listQueues(ctx context.Context) (sample, error) {
	return c.read(ctx, c.fromList("queues"), decoded(func(rows []queueRow) error { return checkQueues(rows, c.n, 1) }))
}

func (c *cluster) listBindings(ctx context.Context) (sample, error) {
	return c.read(ctx, c.fromList("bindings"), decoded(c.checkBindings))
}

func (c *cluster) httpOverview(ctx context.Context) (sample, error) {
	type overview struct {
		Totals struct{ Queues int } `json:"object_totals"`
	}
	return c.read(ctx, c.fromHTTP(adminapi.Path("overview")), decoded(func(o overview) error {
		return expect("queues", o.Totals.Queues, c.allQueues())
	}))
}

func (c *cluster) httpPage(ctx context.Context) (sample, error) {
	type page struct {
		Total int `json:"total_count"`
		Items []queueRow
	}
	size := min(pageSize, c.n)
	path := fmt.Sprintf("%s?page=1&page_size=%d", adminapi.Path("queues"), size)
	return c.read(ctx, c.fromHTTP(path), decoded(func(p page) error {
		return errors.Join(expect("total_count", p.Total, c.allQueues()), checkQueues(p.Items, size-1, 1)) // and probeQueue
	}))
}

func (c *cluster) httpQueueBindings(ctx context.Context) (sample, error) {
	return c.read(ctx, c.fromHTTP(adminapi.Path("queues", vhost, unboundQueue, "bindings")), decoded(func(rows []bindingRow) error {
		if !slices.Equal(rows, []bindingRow{{"", unboundQueue}}) {
			return fmt.Errorf("got %d bindings, want only that of the default exchange", len(rows))
		}
		return nil
	}))
}

func (c *cluster) httpQueues(ctx context.Context) (sample, error) {
	return c.read(ctx, c.fromHTTP(adminapi.Path("queues")), decoded(func(rows []queueRow) error {
		return checkQueues(rows, c.n, c.allQueues()-c.n)
	}))
}

func (c *cluster) scrape(ctx context.Context) (sample, error) {
	return c.read(ctx, c.fromHTTP("/metrics"), func(page []byte) error {
		queues, err := sumSeries(page, "warren_queues")
		return errors.Join(err, expect("warren_queues", queues, c.allQueues()))
	})
}

func (c *cluster) export(ctx context.Context) (sample, error) {
	type definitions struct {
		Queues   []queueRow
		Bindings []bindingRow
	}
	return c.read(ctx, c.fromHTTP(adminapi.Path("definitions")), decoded(func(d definitions) error {
		return errors.Join(checkQueues(d.Queues, c.n, c.allQueues()-c.n), c.checkBindings(d.Bindings))
	}))
}
