package webtest

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"path"
	"slices"
	"sync"
	"testing"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/auth/webservice"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cluster/clustertest"
)

// ServiceSecret is part of the path of each URL of an AuthService.
const ServiceSecret = "s3cr3t-path"

// Question is one request to an AuthService.
type Question struct {
	About string // user, vhost, resource or topic
	url.Values
}

func (q Question) String() string { return q.About + "?" + q.Encode() }

// AuthService is a recording service for HTTP authentication, on a network of its own.
type AuthService struct {
	Config webservice.Config // for later calls of Client and Configure

	t   *testing.T
	net *clustertest.Network

	mu        sync.Mutex
	respond   func(http.ResponseWriter, Question)
	hangs     func(Question) bool
	questions []Question
}

// NewAuthService starts a service that stops when the test ends.
func NewAuthService(t *testing.T, config webservice.Config, decide func(Question) string) *AuthService {
	const base = "http://service:80/" + ServiceSecret + "/"
	config.UserURL, config.VhostURL, config.ResourceURL = base+"user", base+"vhost", base+"resource"
	config.TopicURL, config.AllowPlain = base+"topic", true
	s := &AuthService{Config: config, t: t, net: clustertest.NewNetwork()}
	s.Decide(decide)
	listener, err := s.net.Machine("service").Listen("service:80")
	if err != nil {
		t.Fatal(err)
	}
	web := &http.Server{Handler: s}
	var serving sync.WaitGroup
	serving.Go(func() { _ = web.Serve(listener) })
	t.Cleanup(func() {
		_ = web.Close()
		serving.Wait()
	})
	return s
}

// ServeHTTP records and answers a question.
func (s *AuthService) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	_ = r.ParseForm() // the recorded fields show an error
	q := Question{path.Base(r.URL.Path), r.Form}
	s.mu.Lock()
	s.questions = append(s.questions, q)
	respond, hangs := s.respond, s.hangs
	s.mu.Unlock()
	if hangs != nil && hangs(q) {
		<-r.Context().Done()
		return
	}
	respond(w, q)
}

// Decide sets the function that returns the body of each answer.
func (s *AuthService) Decide(decide func(Question) string) {
	s.Respond(func(w http.ResponseWriter, q Question) { _, _ = w.Write([]byte(decide(q))) })
}

// Respond is Decide for the whole response.
func (s *AuthService) Respond(respond func(http.ResponseWriter, Question)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.respond = respond
}

// Hang selects the later questions that get no answer. nil selects none.
func (s *AuthService) Hang(selects func(Question) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hangs = selects
}

// Questions returns those since its last call, in the form of Question.String and sorted.
func (s *AuthService) Questions() (list []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, q := range s.questions {
		list = append(list, q.String())
	}
	s.questions = nil
	slices.Sort(list)
	return list
}

// Configure makes a node ask the service. It must follow any setting of the node's logger.
func (s *AuthService) Configure(c *server.Config) {
	host := s.net.Machine(cmp.Or(c.Cluster.NodeID, "node"))
	client, err := webservice.New(s.Config, func(ctx context.Context, _, address string) (net.Conn, error) {
		return host.Dial(ctx, address)
	}, cmp.Or(c.Logger, slog.New(slog.DiscardHandler)))
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(client.Close)
	c.Broker.Tokens = auth.Providers{Service: client}
}

// Client returns a client of the service that belongs to no node.
func (s *AuthService) Client() *webservice.Client {
	var c server.Config
	s.Configure(&c)
	return c.Broker.Tokens.(auth.Providers).Service
}
