package relay

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/socket/netio"
	"github.com/warrenmq/warren/cluster"
)

// olderLeaderRecheck is how long a leader that refused a stream kind is not offered it again.
const olderLeaderRecheck = 30 * time.Second

// appendTLSInfo appends the version, cipher and user, each as a length byte followed by text.
func appendTLSInfo(b []byte, info *netio.TLSInfo) []byte {
	return appendTexts(b, info.Version, info.Cipher, info.User)
}

func appendTexts(b []byte, texts ...string) []byte {
	for _, text := range texts {
		if len(text) > netio.MaxTLSUser { // a truncated name could be that of another user
			text = ""
		}
		b = append(append(b, byte(len(text))), text...)
	}
	return b
}

// readTLSInfo reads what appendTLSInfo wrote.
func readTLSInfo(r io.Reader) (*netio.TLSInfo, error) {
	info := new(netio.TLSInfo)
	if err := readTexts(r, &info.Version, &info.Cipher, &info.User); err != nil {
		return nil, err
	}
	return info, nil
}

// readTexts reads what appendTexts wrote.
func readTexts(r io.Reader, texts ...*string) (err error) {
	for _, text := range texts {
		if *text, err = readText(r, netio.MaxTLSUser); err != nil {
			return err
		}
	}
	return nil
}

// fallbackDialer opens streams of a kind that carries more details. A leader that predates the kind is
// sent the plainer one instead, and serves the client without those details. It is safe for concurrent
// use.
type fallbackDialer struct {
	node          Node
	kind, orPlain cluster.StreamKind

	mu      sync.Mutex // guards the fields below, which describe the last older leader
	server  string
	term    uint64
	recheck time.Time
}

// dial opens a stream to the leader, and returns its kind.
func (d *fallbackDialer) dial(ctx context.Context, server string) (c net.Conn, kind cluster.StreamKind, err error) {
	term := d.node.Leadership().Term
	d.mu.Lock()
	older := d.server == server && d.term == term && time.Now().Before(d.recheck)
	d.mu.Unlock()
	if !older {
		c, err = d.node.DialStream(ctx, server, d.kind)
		if _, refused := errors.AsType[*cluster.RefusedError](err); !refused {
			return c, d.kind, err
		}
	}
	// The text of a refusal differs between versions. Any cause other than the kind also applies to
	// the plain kind, so only a success marks the leader as older.
	if c, err = d.node.DialStream(ctx, server, d.orPlain); err == nil && !older {
		d.mu.Lock()
		d.server, d.term, d.recheck = server, term, time.Now().Add(olderLeaderRecheck)
		d.mu.Unlock()
	}
	return c, d.orPlain, err
}
