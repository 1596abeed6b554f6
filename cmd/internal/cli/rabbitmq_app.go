package cli

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/warrenmq/warren/cmd/internal/host/adminsocket"
	"github.com/warrenmq/warren/cmd/internal/host/config"
	"github.com/warrenmq/warren/cmd/internal/host/rabbitconf"
	"github.com/warrenmq/warren/cmd/internal/host/recall"
)

// appRunner runs the nodes of one rabbitmq-server process in turn. RabbitMQ's commands call such a node
// the app: stop_app ends it, and start_app opens the next one.
type appRunner struct {
	site     rabbitconf.Site
	dataDir  string
	out      io.Writer
	exit     context.CancelCauseFunc // ends the process
	requests chan appRequest
	recalls  chan recall.Call
	state    serveState
	local    atomic.Pointer[localNode]

	// Only the goroutine that calls configure and run uses these.
	settings *serve
	log      *slog.Logger
	stopNode context.CancelFunc
	ended    chan error // receives the node's result; nil while no node runs
	// These describe the node that stopped last, while no node runs.
	member    *stoppedNode // nil if it was empty, or meant to run alone
	separate  bool         // see localNode.isSeparate
	listening func()       // closes the port for recalls; nil while that is closed
}

type appRequest struct {
	ctx           context.Context // ends when the client leaves
	path, account string
	name          string // of the node to join
	force         bool
	result        chan error // capacity 1
}

const appStopped = "it was stopped with stop_app; run rabbitmqctl start_app"

func (a *appRunner) serveHTTP(w http.ResponseWriter, r *http.Request, account string) {
	switch r.Method + " " + r.URL.Path {
	case "POST " + adminsocket.StopPath:
		a.exit(errors.New("requested by " + account))
	case "POST " + adminsocket.StopAppPath, "POST " + adminsocket.StartAppPath, "POST " + adminsocket.ResetPath, "POST " + adminsocket.JoinPath:
		request := appRequest{ctx: r.Context(), path: r.URL.Path, account: account, force: r.URL.Query().Has("force"),
			result: make(chan error, 1)}
		_ = json.NewDecoder(io.LimitReader(r.Body, 1<<10)).Decode(&request.name) // only JoinPath has a body
		select {
		case a.requests <- request:
			if err := <-request.result; errors.As(err, new(unlistedError)) {
				refuseRequest(w, http.StatusPreconditionFailed, err.Error())
			} else if err != nil {
				refuseRequest(w, http.StatusConflict, err.Error())
			}
		case <-r.Context().Done():
		}
	default:
		a.local.Load().serveHTTP(w, r, account)
	}
}

// configure validates the settings of the next node, and logs their warnings.
func (a *appRunner) configure(local *localNode) error {
	s, err := settingsOf(local.initial, a.dataDir)
	if err != nil {
		return exitError{exitConfig, err}
	}
	a.settings, a.log = s, config.WithAudit(s.AdjustableLogger(a.out, &local.logLevel))
	for _, note := range local.initial.Notes {
		a.log.Warn("setting differs from RabbitMQ", "detail", note.String())
	}
	for _, warning := range s.Warnings() {
		if !strings.Contains(warning, " RABBITMQ_") {
			a.log.Warn("ignored configuration", "detail", warning)
		}
	}
	return nil
}

// run starts the configured node, and handles requests until ctx ends or a node fails.
func (a *appRunner) run(ctx context.Context) error {
	defer a.stopListening()
	if err := a.start(ctx, a.local.Load()); err != nil {
		return err
	}
	for {
		select {
		case <-ctx.Done():
			if a.ended == nil {
				return nil
			}
			return <-a.ended
		case err := <-a.ended:
			return err
		case call := <-a.recalls:
			a.answer(ctx, call)
		case r := <-a.requests:
			action, err := a.handle(ctx, r)
			if action != "" && err == nil {
				auditLocal(a.log, action, r.account)
			}
			r.result <- err
			if err != nil && r.path == adminsocket.StopAppPath { // the node may still use its files
				return err
			}
		}
	}
}

// handle returns the action's name in the audit log, or "" if nothing was done.
func (a *appRunner) handle(ctx context.Context, r appRequest) (action string, err error) {
	switch running := a.ended != nil; {
	case r.path == adminsocket.StopAppPath && running:
		return "node.stop", a.stop()
	case r.path == adminsocket.StartAppPath && !running:
		return "node.start", a.restart(ctx)
	case r.path == adminsocket.JoinPath:
		return "", a.join(ctx, r.name)
	case r.path != adminsocket.ResetPath:
		return "", nil
	case running:
		return "", errors.New("the node is running; run rabbitmqctl stop_app first")
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.ctx, cancel)()
	return "node.reset", a.reset(ctx, r.force)
}

func (a *appRunner) start(ctx context.Context, local *localNode) error {
	if err := finishReset(a.dataDir); err != nil {
		return err
	}
	if err := checkJoin(local, a.dataDir); err != nil {
		return err
	}
	s := a.settings
	node, err := s.openLocalNode(local, a.log)
	if err != nil {
		return err
	}
	local.running, a.stopNode = context.WithCancel(ctx)
	local.attach(node, a.log)
	a.local.Store(local)
	a.state.node.Store(node)
	ended := make(chan error, 1)
	a.ended = ended
	go func() { ended <- s.runLocalNode(local.running, local, a.out) }()
	return nil
}

// restart reads the settings again, as RabbitMQ does. After an error, the app stays stopped.
func (a *appRunner) restart(ctx context.Context) error {
	local, err := newLocalNode(a.site)
	if err != nil {
		return err
	}
	if err := a.configure(local); err != nil {
		return err
	}
	a.settings.HugePages = config.Size{} // the heap still has those of the first node
	a.stopListening()
	if err = a.start(ctx, local); err != nil {
		a.listenForRecalls()
	}
	return err
}

func (a *appRunner) stop() error {
	local := a.local.Load()
	node, info := local.current()
	info.Stopped, info.NotReady = true, appStopped
	a.local.Store(&localNode{info: info})
	a.state.appStopped.Store(true)
	a.state.node.Store(nil)

	a.stopNode()
	err := <-a.ended
	a.ended, a.settings.HugePages = nil, config.Size{}
	a.member, a.separate = nil, local.isSeparate(node.Node())
	if hadPeers := hasOtherMembers(node.Node()); hadPeers || local.listsPeers() && len(node.Node().Members()) > 0 {
		a.member = &stoppedNode{local, a.settings, hadPeers}
	}
	a.listenForRecalls()
	return err
}
