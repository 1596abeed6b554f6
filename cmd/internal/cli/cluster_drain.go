package cli

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
	"github.com/warrenmq/warren/protocol/native"
)

// nodeTarget selects a node for a request that only that node can serve.
type nodeTarget struct {
	adminTarget
	Node string `arg:"" help:"Node ID."`
}

type clusterDrain struct{ nodeTarget }

// Run drains the node.
func (d *clusterDrain) Run(ctx context.Context, std Streams) error {
	return d.change(ctx, std, "drain", "drained")
}

type clusterRevive struct{ nodeTarget }

// Run revives the node.
func (r *clusterRevive) Run(ctx context.Context, std Streams) error {
	return r.change(ctx, std, "revive", "revived")
}

func (t *nodeTarget) change(ctx context.Context, std Streams, verb, done string) error {
	if t.Node == "" {
		return usageErrorf("the node ID is empty")
	}
	addresses, err := t.nodeHTTP(ctx)
	if err != nil {
		return err
	}
	for _, address := range addresses {
		if err = t.put(ctx, address, adminapi.Path("nodes", t.Node, verb)); adminapi.Status(err) != http.StatusMisdirectedRequest {
			break
		}
	}
	switch {
	case adminapi.Status(err) == http.StatusNotFound:
		return errors.New("the node does not support this command: upgrade it")
	case err != nil:
		return err
	}
	return printLine(std.Out, "%s node %s", done, t.Node)
}

func (t *nodeTarget) put(ctx context.Context, address, path string) error {
	t.HTTP = []string{address}
	api, err := t.admin(ctx)
	if err != nil {
		return err
	}
	return api.Do(ctx, http.MethodPut, path, nil, nil)
}

// nodeHTTP returns the addresses in --http, or else the one that the node advertises.
func (t *nodeTarget) nodeHTTP(ctx context.Context) ([]string, error) {
	if given, err := t.givenHTTP(); err != nil || len(given) > 0 {
		return given, err
	}
	var status native.ClusterStatus
	err := t.administer(ctx, func(ctx context.Context, conn *client.Connection) (err error) {
		status, err = statusForChange(ctx, conn)
		return err
	})
	if err != nil {
		return nil, err
	}
	switch i := slices.IndexFunc(status.Members, func(m native.MemberStatus) bool { return m.ID == t.Node }); {
	case i < 0:
		return nil, fmt.Errorf("no member has the node ID %s; warren cluster status lists them", t.Node)
	case status.Members[i].HTTP == "":
		return nil, fmt.Errorf("node %s advertises no HTTP address: give it with --http", t.Node)
	default:
		return []string{status.Members[i].HTTP}, nil
	}
}
