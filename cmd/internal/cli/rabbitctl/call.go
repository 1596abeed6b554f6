package rabbitctl

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"slices"

	"github.com/warrenmq/warren/cmd/internal/host/adminsocket"
	"github.com/warrenmq/warren/cmd/internal/host/rabbitconf"
	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

// call is one run of a command.
type call struct {
	Env
	commandLine
	program   string
	site      rabbitconf.Site
	ctx       context.Context
	api       *adminapi.Client
	node      adminsocket.Node
	outputErr error // of the first write that failed
}

// connect returns a client of the socket that sends each request once.
func connect(site rabbitconf.Site) *adminapi.Client {
	api, _ := adminapi.New(adminapi.Config{URLs: []string{"http://localhost"}, // the URL is valid
		Transport: adminsocket.Transport(site.DataDir()), Timeout: noTimeout})
	return api
}

// Describe asks a site's node about itself.
func Describe(ctx context.Context, site rabbitconf.Site) (node adminsocket.Node, err error) {
	err = connect(site).Get(ctx, adminsocket.NodePath, &node)
	return node, err
}

// MissingPeers returns why a site's node cannot become ready until other nodes start, or "".
func MissingPeers(ctx context.Context, site rabbitconf.Site) (reason string) {
	_ = connect(site).Get(ctx, adminsocket.PeersPath, &reason) // a node that does not answer waits for nobody
	return reason
}

var errDown = errors.New("it is not running")

// reach updates c.node. It fails unless the node is the one that the user has named.
func (c *call) reach() error {
	node, err := Describe(c.ctx, c.site)
	switch given := cmp.Or(c.flags["node"], c.site.GivenNodeName()); {
	case errors.Is(err, fs.ErrPermission), adminapi.Status(err) == http.StatusForbidden:
		return failure{exitNoAccess, "only root and the user who runs the Warren node may use " + c.program}
	case adminsocket.IsDown(err):
		err = fmt.Errorf("%w; no Warren node uses %s", errDown, c.site.DataDir())
	case err != nil:
	case given != "" && !rabbitconf.IsNode(given, node.Name):
		err = fmt.Errorf("this command reaches only the local Warren node %s; for others, use the warren command or the management API", node.Name)
	default:
		c.node = node
		return nil
	}
	return fmt.Errorf("unable to perform an operation on node '%s': %w", c.node.Name, err)
}

func (c *call) notReady() error {
	return fmt.Errorf("the Warren node %s is not ready: %s", c.node.Name, c.node.NotReady)
}

// object is a JSON object whose values stay encoded.
type object map[string]json.RawMessage

func encode[T any](value T) json.RawMessage {
	text, _ := json.Marshal(value) // the callers' types cannot fail
	return text
}

// text returns a string field, or the JSON text of another field. It is "" for null.
func (o object) text(key string) (s string) {
	if json.Unmarshal(o[key], &s) != nil {
		return string(readable(o[key]))
	}
	return s
}

// child returns a field that is an object, or nil.
func (o object) child(key string) (child object) {
	_ = json.Unmarshal(o[key], &child)
	return child
}

// route returns a path of the management API. An empty name would select another route.
func route(segments ...string) (string, error) {
	if slices.Contains(segments, "") {
		return "", failure{exitData, "a name must not be empty"}
	}
	return adminapi.Path(segments...), nil
}

func get[T any](c *call, segments ...string) (result T, err error) {
	path, err := route(segments...)
	if err == nil {
		err = c.api.Get(c.ctx, path, &result)
	}
	return result, err
}

// send makes a change. body may be nil.
func (c *call) send(method string, body object, segments ...string) error {
	path, err := route(segments...)
	if err != nil {
		return err
	} else if body == nil {
		return c.api.Do(c.ctx, method, path, nil, nil)
	}
	return c.api.Do(c.ctx, method, path, body, nil)
}

func (c *call) put(body object, segments ...string) error {
	return c.send(http.MethodPut, body, segments...)
}
func (c *call) delete(segments ...string) error { return c.send(http.MethodDelete, nil, segments...) }

// ifMissing replaces the error for an object that does not exist with another error, or with nil.
func ifMissing(err, instead error) error {
	if adminapi.Status(err) == http.StatusNotFound {
		return instead
	}
	return err
}

func (c *call) user(name string) (object, error) {
	user, err := get[object](c, "users", name)
	return user, ifMissing(err, failure{exitNoUser, `User "` + name + `" does not exist`})
}

func noVhost(status int, name string) error {
	return failure{status, "Virtual host '" + name + "' does not exist"}
}

// inVhost makes a command fail with a status if the vhost in -p does not exist.
func inVhost(status int, run func(*call) error) func(*call) error {
	return func(c *call) error {
		if _, err := get[object](c, "vhosts", c.vhost()); err != nil {
			return ifMissing(err, noVhost(status, c.vhost()))
		}
		return run(c)
	}
}

// forUser makes a command fail if the user in its first argument does not exist.
func forUser(run func(*call) error) func(*call) error {
	return func(c *call) error {
		if _, err := c.user(c.args[0]); err != nil {
			return err
		}
		return run(c)
	}
}

// parseJSON checks an argument.
func parseJSON[T any](text string) (value T, err error) {
	if err := json.Unmarshal([]byte(text), &value); err != nil {
		return value, failure{exitUnavailable, "Could not parse JSON document: " + err.Error()}
	}
	return value, nil
}
