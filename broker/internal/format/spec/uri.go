package spec

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/protocol/amqp091"
)

const (
	defaultHeartbeat = 10 * time.Second
	defaultTimeout   = 30 * time.Second
	guest            = "guest"
)

// URI is the address of one end of a shovel.
type URI struct {
	Local          bool   // the vhost is in this cluster; only User and Password also apply
	Address        string // HOST:PORT
	Vhost          string
	User, Password string // "" if the URI has none
	HasPassword    bool
	Mechanisms     []string      // the SASL mechanisms to use, best first
	Heartbeat      time.Duration // always positive, so that a dead peer is detected
	Timeout        time.Duration // for connecting and logging in
	FrameMax       uint32        // 0 if the URI sets none
	TLS            *TLS          // nil for amqp://

	shown        string
	defaultVhost bool     // the URI has no path
	ignored      []string // the names of unknown parameters
}

// TLS holds the parameters of an amqps:// URI.
type TLS struct {
	CAFile, CertFile, KeyFile string
	KeyPassword               string // the passphrase of an encrypted key
	ServerName                string // "" selects the URI's host; "disable" sends and checks no name
	SkipVerify                bool
	Depth                     int // the limit of intermediate certificates; -1 for none
}

// String returns the URI without its credentials and parameters.
func (u URI) String() string { return u.shown }

// Login returns the credentials for a remote broker. Each defaults to "guest".
func (u URI) Login() (user, password string) {
	if !u.HasPassword {
		return cmp.Or(u.User, guest), guest
	}
	return cmp.Or(u.User, guest), u.Password
}

// NamesFiles reports whether connecting reads files of the node that the URI chooses.
func (u URI) NamesFiles() bool {
	return u.TLS != nil && cmp.Or(u.TLS.CAFile, u.TLS.CertFile, u.TLS.KeyFile) != ""
}

// parseURI parses an AMQP URI. If local is set, its host is ignored.
func parseURI(text string, local bool) (URI, error) {
	text = strings.TrimSpace(text)
	p, err := url.Parse(text) // its error quotes the text
	if err == nil && (p.Scheme != "amqp" && p.Scheme != "amqps" || !strings.HasPrefix(text[len(p.Scheme):], "://")) {
		return URI{}, errors.New("a URI must start with amqp:// or amqps://")
	}
	// An unescaped delimiter would make part of the password pass for a port, a vhost or a parameter.
	_, password, _, found := splitPassword(text)
	if err != nil || strings.ContainsAny(password, "/?#") || found && p.User == nil {
		return URI{}, errors.New("not a valid URI; percent-encode special characters in the " +
			"user name, the password and the vhost")
	}
	u := URI{Local: local || p.Host == "", Vhost: cmp.Or(strings.TrimPrefix(p.Path, "/"), "/"),
		User: p.User.Username(), Heartbeat: defaultHeartbeat, Timeout: defaultTimeout,
		shown: p.Scheme + "://" + p.Host + p.EscapedPath(), defaultVhost: len(p.Path) <= 1}
	u.Password, u.HasPassword = p.User.Password()
	port := "5672"
	if p.Scheme == "amqps" {
		u.TLS, port = &TLS{Depth: -1}, "5671"
	}
	port = cmp.Or(p.Port(), port)
	u.Address = net.JoinHostPort(cmp.Or(p.Hostname(), "localhost"), port)
	_, notIP := netip.ParseAddr(p.Hostname())
	switch n, err := strconv.ParseUint(port, 10, 16); {
	case err != nil || n == 0:
		return URI{}, errors.New("the port must be from 1 to 65535")
	case !local && notIP != nil && strings.Contains(p.Hostname(), ":"): // listings would show the password
		return URI{}, errors.New("the host contains a colon; put an @ between the password and the host")
	case len(u.Vhost) > maxName:
		return URI{}, fmt.Errorf("the vhost must have at most %d bytes", maxName)
	case p.Fragment != "":
		return URI{}, errors.New("write # in a URI as %23")
	case strings.ContainsRune(u.User+u.Password, 0): // it separates the fields of a PLAIN login
		return URI{}, errors.New("the user name and the password must not contain NUL")
	case u.Password == hidden:
		return URI{}, errors.New("the password is the placeholder that listings show; give the real one")
	}
	return u, u.setParameters(p.RawQuery)
}

func (u *URI) setParameters(rawQuery string) error {
	query, err := url.ParseQuery(strings.NewReplacer("+", "%2B", ";", "%3B").Replace(rawQuery))
	if err != nil {
		return errors.New("the URI's parameters must have the form ?NAME=VALUE&NAME=VALUE")
	}
	for _, name := range slices.Sorted(maps.Keys(query)) {
		for _, value := range query[name] {
			if err := u.set(name, value); err != nil {
				return fmt.Errorf("the URI parameter %.40q %w", name, err)
			}
		}
	}
	if len(u.Mechanisms) == 0 {
		u.Mechanisms = []string{"PLAIN", "AMQPLAIN"}
	}
	if u.TLS != nil && u.TLS.KeyFile != "" && u.TLS.CertFile == "" {
		return errors.New("the URI parameter keyfile needs certfile")
	}
	if u.TLS != nil && u.TLS.KeyPassword != "" && len(u.ignored) > 0 { // listings would show the rest of it
		return errors.New("the URI has an unknown parameter beside password; remove it, or write an & in the password as %26")
	}
	return nil
}

func (u *URI) set(name, value string) (err error) {
	if value == hidden {
		return errors.New("has the placeholder that listings show; give the real value")
	}
	number := func(limit uint64) uint64 {
		n, failure := strconv.ParseUint(value, 10, 64)
		if failure != nil && value != "" || n > limit {
			err = fmt.Errorf("must be a whole number from 0 to %d", limit)
		}
		return n
	}
	t := cmp.Or(u.TLS, new(TLS)) // as in RabbitMQ, TLS parameters have no effect on amqp://
	switch name {
	case "heartbeat":
		u.Heartbeat = cmp.Or(time.Duration(number(math.MaxUint16))*time.Second, defaultHeartbeat)
	case "connection_timeout":
		u.Timeout = cmp.Or(time.Duration(number(math.MaxInt32))*time.Millisecond, defaultTimeout)
	case "frame_max":
		if n := number(math.MaxUint32); n != 0 {
			u.FrameMax = uint32(max(n, amqp091.MinFrameMax))
		}
	case "channel_max": // any limit suffices, because a connection uses one channel
		number(math.MaxUint16)
	case "auth_mechanism":
		mechanism := strings.ToUpper(strings.TrimPrefix(value, "amqp_auth_mechanisms:"))
		if mechanism != "PLAIN" && mechanism != "AMQPLAIN" && mechanism != "EXTERNAL" {
			return fmt.Errorf("names a mechanism that is %w; use plain, amqplain or external", ErrUnsupported)
		}
		u.Mechanisms = append(u.Mechanisms, mechanism)
	case "cacertfile":
		t.CAFile = value
	case "certfile":
		t.CertFile = value
	case "keyfile":
		t.KeyFile = value
	case "server_name_indication":
		t.ServerName = value
	case "verify":
		if t.SkipVerify = value == "verify_none"; !t.SkipVerify && value != "verify_peer" && u.TLS != nil {
			return errors.New("must be verify_peer or verify_none")
		}
	case "depth":
		t.Depth = int(number(math.MaxUint8))
	case "fail_if_no_peer_cert": // concerns servers only
	case "password":
		t.KeyPassword = value
	case "username", "virtual_host", "host", "port": // ignoring one would select another end
		return errors.New("belongs before the ?, as in amqp://USER@HOST:PORT/VHOST")
	default:
		u.ignored = append(u.ignored, name)
	}
	return err
}
