package identity

import (
	"cmp"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	amqp "github.com/rabbitmq/amqp091-go"
)

func TestTokens(t *testing.T) {
	t.Parallel()
	for _, p := range providers {
		t.Run(p.name, func(t *testing.T) {
			t.Parallel()
			i := startIssuer(t, p)
			i.check(t, startWarren(t, i.settings(t)))
		})
	}
}

// issuer is the mock server of a provider.
type issuer struct {
	provider
	expand func(string) string
	caFile string
	signer jose.Signer
}

func startIssuer(t *testing.T, p provider) *issuer {
	private, err := rsa.GenerateKey(rand.Reader, 2048)
	must(t, err)
	key := jose.JSONWebKey{Key: private, KeyID: "k", Use: "sig"}
	public, err := x509.MarshalPKIXPublicKey(private.Public())
	must(t, err)
	root := issue(t, nil, authority("issuer's root"))
	i := &issuer{provider: p, caFile: write(t, "ca.pem", root.pem())}
	i.signer, err = jose.NewSigner(jose.SigningKey{Algorithm: jose.RS256, Key: key}, nil)
	must(t, err)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		switch r.URL.Path {
		case p.path + "/.well-known/openid-configuration":
			fmt.Fprint(w, i.expand(`{"issuer":"`+p.issuer+`","jwks_uri":"ORIGIN`+p.keys+
				`","token_endpoint":"ORIGIN/token","id_token_signing_alg_values_supported":["RS256"]}`))
		case p.keys:
			_ = json.NewEncoder(w).Encode(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{key.Public()}})
		default:
			http.NotFound(w, r)
		}
	}))
	origin := "https://" + strings.Replace(server.Listener.Addr().String(), "127.0.0.1", "localhost", 1)
	i.expand = strings.NewReplacer("ORIGIN", origin, "KEYFILE", write(t, "key.pem", encode("PUBLIC KEY", public))).Replace
	server.TLS = &tls.Config{Certificates: []tls.Certificate{issue(t, root, localhost).Certificate}}
	server.StartTLS()
	t.Cleanup(server.Close)
	return i
}

// settings returns Warren's settings file. In the manual's, it replaces the issuer's host.
func (i *issuer) settings(t *testing.T) string {
	text := i.warren
	if text == "" {
		manual, err := os.ReadFile("../../../../docs/secure/oauth.md")
		must(t, err)
		m := regexp.MustCompile("### " + i.name + "[^#]*```toml\\s+(oauth-issuer = \")https://[^/]+([^`]+)").FindSubmatch(manual)
		if m == nil {
			t.Fatal("the manual has no settings for", i.name)
		}
		text = string(m[1]) + "ORIGIN" + string(m[2])
	}
	return i.expand(text) + "\noauth-ca = '" + i.caFile + "'\n"
}

func (i *issuer) check(t *testing.T, n node) {
	logins := make([]login, len(i.tokens))
	var dialing sync.WaitGroup // a refusal takes three seconds
	for at, c := range i.tokens {
		token := i.sign(t, c.claims)
		dialing.Go(func() { logins[at] = n.logIn(token) })
	}
	dialing.Wait()
	for at, c := range i.tokens {
		want := c.want
		if n.isRabbitMQ {
			want = cmp.Or(c.rabbit, want)
		}
		if got := n.rights(t, logins[at]); got != want {
			t.Errorf("%s: %s allows %q, want %q", i.name, c.claims, got, want)
		}
	}
}

func (i *issuer) sign(t *testing.T, more string) string {
	var claims map[string]json.RawMessage
	text := fmt.Sprintf(`{"iss":%q,"exp":%d,%s,%s}`, i.issuer, time.Now().Add(time.Hour).Unix(), i.claims, more)
	must(t, json.Unmarshal([]byte(i.expand(text)), &claims))
	maps.DeleteFunc(claims, func(_ string, value json.RawMessage) bool { return string(value) == "null" })
	payload, err := json.Marshal(claims)
	must(t, err)
	signed, err := i.signer.Sign(payload)
	must(t, err)
	token, err := signed.CompactSerialize()
	must(t, err)
	return token
}

// login is the outcome of connecting with a token.
type login struct {
	token string
	conn  *amqp.Connection
	err   error
}

func (n node) logIn(token string) login {
	conn, err := amqp.DialConfig("amqp://"+n.amqp, amqp.Config{SASL: []amqp.Authentication{&amqp.PlainAuth{Password: token}}})
	return login{token, conn, err}
}

// rights lists the operations that a token allows, and then the user and tags that the management API
// reports for it.
func (n node) rights(t *testing.T, l login) string {
	var allowed []string
	token, conn, err := l.token, l.conn, l.err
	if err == nil {
		defer conn.Close()
		for _, operation := range operations {
			ch, err := conn.Channel()
			must(t, err)
			if operation.succeeds(ch) {
				allowed = append(allowed, operation.name)
			}
		}
	} else if err != amqp.ErrCredentials && err != amqp.ErrVhost && !strings.Contains(err.Error(), "refused") {
		t.Error(err)
	}
	request, err := http.NewRequest("GET", "http://"+n.http+"/api/whoami", nil)
	must(t, err)
	request.Header.Set("Authorization", "Bearer "+token)
	response, err := http.DefaultClient.Do(request)
	must(t, err)
	defer response.Body.Close()
	if response.StatusCode != http.StatusUnauthorized {
		var user struct {
			Name string
			Tags []string
		}
		must(t, json.NewDecoder(response.Body).Decode(&user))
		allowed = append(allowed, fmt.Sprint(user.Name, slices.Sorted(slices.Values(user.Tags))))
	}
	return strings.Join(allowed, " ")
}

var operations = []struct {
	name     string
	succeeds func(*amqp.Channel) bool
}{
	{"configure", declare("q", nil)},
	{"write", publish("amq.direct")},
	{"topic", publish("amq.topic")},
	{"read", func(ch *amqp.Channel) bool {
		_, _, err := ch.Get("q", true)
		return err == nil
	}},
	{"dead-letter", declare("d", amqp.Table{"x-dead-letter-exchange": "amq.topic", "x-dead-letter-routing-key": "dead"})},
}

func declare(queue string, arguments amqp.Table) func(*amqp.Channel) bool {
	return func(ch *amqp.Channel) bool {
		_, err := ch.QueueDeclare(queue, true, false, false, false, arguments)
		return err == nil
	}
}

func publish(exchange string) func(*amqp.Channel) bool {
	return func(ch *amqp.Channel) bool {
		confirms := ch.NotifyPublish(make(chan amqp.Confirmation, 1))
		return ch.Confirm(false) == nil && ch.Publish(exchange, "k", false, false, amqp.Publishing{}) == nil && (<-confirms).Ack
	}
}
