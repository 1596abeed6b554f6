package directory

import (
	"context"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	ber "github.com/go-asn1-ber/asn1-ber"
	goldap "github.com/go-ldap/ldap/v3"

	"github.com/warrenmq/warren/broker/internal/auth/ldap"
)

const (
	password        = "user-secret"
	servicePassword = "service-secret"
	allRights       = "tag:administrator configure:*/* write:*/* read:*/*"
)

// fake is a directory in which every name exists and has password. Like Active Directory, it ignores
// accents. A server's host name may select a fault, or be the delay of each answer.
type fake struct {
	mu           sync.Mutex
	groups       []string // of every user
	memberOf     string   // the attribute's name in answers
	hangs        string   // binds of DNs with this prefix get no answer
	refusal      string   // unless empty, every bind fails with this message
	dials, binds int
	forgotten    int // connections up to this number get no more answers
}

func newFake() *fake { return &fake{groups: []string{"cn=admins"}, memberOf: "memberOf"} }

func (f *fake) locked(do func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	do()
}

func (f *fake) expectBinds(t *testing.T, want int) {
	t.Helper()
	var got int
	f.locked(func() { got, f.binds = f.binds, 0 })
	if got != want {
		t.Errorf("got %d binds, want %d", got, want)
	}
}

func fakeConfig(servers ...string) ldap.Config {
	return ldap.Config{Servers: servers, Plaintext: true, UserDN: "uid={username}", CacheTime: time.Minute,
		Grants: []string{"cn=admins => " + allRights, "cn=staff => configure:%2F/{username}.*"}}
}

func (f *fake) client(t *testing.T, config ldap.Config) *ldap.Client {
	c, err := ldap.New(config, f.dial, slog.New(slog.DiscardHandler))
	must(t, err)
	t.Cleanup(c.Close)
	return c
}

func (f *fake) dial(ctx context.Context, _, address string) (net.Conn, error) {
	host, _, _ := net.SplitHostPort(address)
	if host == "unroutable" {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	client, server := net.Pipe()
	f.locked(func() {
		f.dials++
		if host != "not-reading" {
			go f.serve(server, host, f.dials)
		}
	})
	return client, nil
}

func (f *fake) serve(conn net.Conn, host string, number int) {
	for host != "silent" {
		request, err := ber.ReadPacket(conn)
		if err != nil {
			return
		}
		var answers []*ber.Packet
		f.locked(func() {
			if number > f.forgotten {
				answers = f.answer(host, request.Children[1])
			}
		})
		delayAnswer(host)
		id := request.Children[0]
		if host == "stray-answer" {
			id = ber.NewInteger(0, 0, ber.TagInteger, 0, "")
		}
		for _, answer := range answers {
			_, _ = conn.Write(packet(0, ber.TagSequence, id, answer).Bytes())
		}
		if host == "one-answer" {
			break
		}
	}
	_, _ = io.Copy(io.Discard, conn)
}

func (f *fake) answer(host string, request *ber.Packet) []*ber.Packet {
	result := func(tag ber.Tag, code int, entries ...*ber.Packet) []*ber.Packet {
		return append(entries, packet(ber.ClassApplication, tag, ber.NewInteger(0, 0, ber.TagEnumerated, code, ""), text(""), text(f.refusal)))
	}
	switch request.Tag {
	case goldap.ApplicationBindRequest:
		f.binds++
		if f.hangs != "" && strings.HasPrefix(request.Children[1].Data.String(), f.hangs) {
			return nil
		}
		if request.Children[2].Data.String() != password || f.refusal != "" {
			return result(goldap.ApplicationBindResponse, goldap.LDAPResultInvalidCredentials)
		}
		return result(goldap.ApplicationBindResponse, 0)
	case goldap.ApplicationSearchRequest:
		dn := strings.ReplaceAll(ldap.Fold(request.Children[0].Data.String()), "ó", "o")
		attributes := packet(0, ber.TagSequence, attribute("uid", strings.Trim(strings.TrimPrefix(dn, "uid="), `\ `)), attribute(f.memberOf, f.groups...))
		return result(goldap.ApplicationSearchResultDone, 0, packet(ber.ClassApplication, goldap.ApplicationSearchResultEntry, text(dn), attributes))
	}
	if host == "no-starttls" {
		return result(goldap.ApplicationExtendedResponse, goldap.LDAPResultProtocolError)
	}
	return result(goldap.ApplicationExtendedResponse, 0)
}

func text(s string) *ber.Packet { return ber.NewString(0, 0, ber.TagOctetString, s, "") }

func attribute(name string, values ...string) *ber.Packet {
	set := packet(0, ber.TagSet)
	for _, v := range values {
		set.AppendChild(text(v))
	}
	return packet(0, ber.TagSequence, text(name), set)
}

func packet(class ber.Class, tag ber.Tag, children ...*ber.Packet) *ber.Packet {
	p := ber.Encode(class, ber.TypeConstructed, tag, nil, "")
	for _, child := range children {
		p.AppendChild(child)
	}
	return p
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
