package simulation

import (
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/fsm"
)

// The workload's users are named userPrefix followed by a number below userCount.
const (
	userPrefix = "user-"
	userCount  = 4
)

// account is the state of a user in the vhost "/".
type account struct {
	tag, hash  string
	permission string            // the read pattern; empty if the user has no permission
	topics     map[string]string // the read patterns of topic permissions, by exchange
}

// accounts holds users by name. Every change writes a new value, so a lost change is always seen.
type accounts map[string]account

// String returns a text that is equal for equal accounts, because fmt sorts map keys.
func (a accounts) String() string { return fmt.Sprintf("%+v", map[string]account(a)) }

// administrator is the only client that changes users, so it knows what the cluster must hold.
type administrator struct {
	*agent
	workload  *Workload
	confirmed accounts
	changes   int // number of confirmed changes
}

// administer starts a client that creates, changes and deletes users and permissions until the
// publishing phase ends. Its fields may be read once Workload.publishers is done.
func (w *Workload) administer(name string, r *rand.Rand) *administrator {
	a := &administrator{workload: w, confirmed: accounts{}}
	w.publishers.Go(func() {
		if a.agent = w.connect(w.producing, name, r); a.agent == nil {
			return
		}
		defer a.conn.Close(w.waiting)
		for w.producing.Err() == nil {
			err := a.change(fmt.Sprint(userPrefix, r.IntN(userCount)), fmt.Sprint("v", a.changes))
			switch {
			case err == nil:
				a.changes++
				err = a.checkListings()
			case errors.Is(err, client.ErrPreconditionFailed) && strings.Contains(err.Error(), "feature level"):
				if a.changes == 0 { // the level has not risen yet; it never falls
					err = nil
				}
			}
			if err != nil {
				if w.waiting.Err() == nil {
					w.history.Violation("%s: %v", name, err)
				}
				return
			}
			pause(w.producing, time.Duration(r.IntN(400))*time.Millisecond)
		}
	})
	return a
}

// change makes one random change to a user, and records it once it is confirmed.
func (a *administrator) change(name, value string) (err error) {
	ctx, exchange := a.workload.waiting, fmt.Sprint("e", a.rand.IntN(2))
	u, exists := a.confirmed[name]
	u.topics = maps.Clone(u.topics)
	var request func() error
	switch kind := a.rand.IntN(9); {
	case !exists:
		exists = true
		u = account{tag: value, hash: importedHash(value), topics: map[string]string{}}
		request = func() error {
			return a.conn.PutUser(ctx, client.User{Name: name, Tags: []string{u.tag}, PasswordHash: u.hash})
		}
	case kind == 0:
		exists = false
		request = func() error {
			return deletion(a.conn.DeleteUser(ctx, name))
		}
	case kind == 1:
		u.tag = value
		request = func() error {
			return a.conn.PutUser(ctx, client.User{Name: name, Tags: []string{u.tag}, KeepPassword: true})
		}
	case kind == 2:
		u.hash = importedHash(value)
		request = func() error {
			return a.conn.PutUser(ctx, client.User{Name: name, KeepTags: true, PasswordHash: u.hash})
		}
	case kind == 3:
		u.permission = ""
		request = func() error {
			return deletion(a.conn.DeletePermission(ctx, "", name))
		}
	case kind == 4:
		delete(u.topics, exchange)
		request = func() error {
			return deletion(a.conn.DeleteTopicPermission(ctx, "", name, exchange))
		}
	case kind <= 6:
		u.topics[exchange] = value
		request = func() error {
			return a.conn.PutTopicPermission(ctx, client.TopicPermission{User: name, Exchange: exchange, Read: value})
		}
	default:
		u.permission = "^(?!" + value + ")"
		request = func() error {
			return a.conn.PutPermission(ctx, client.Permission{User: name, Read: u.permission})
		}
	}
	for err = request(); wasNotResent(err); {
		err = request()
	}
	if err == nil && exists {
		a.confirmed[name] = u
	} else if err == nil {
		delete(a.confirmed, name)
	}
	return err
}

// deletion ignores ErrNotFound, which a deletion also gets if it took effect and was then repeated.
func deletion(err error) error {
	if errors.Is(err, client.ErrNotFound) {
		return nil
	}
	return err
}

// importedHash returns a salted SHA-256 hash in RabbitMQ's format, which costs the nodes no time.
func importedHash(password string) string {
	const salt = "salt"
	sum := sha256.Sum256([]byte(salt + password))
	return base64.StdEncoding.EncodeToString(append([]byte(salt), sum[:]...))
}

// checkListings checks that the leader lists exactly the confirmed users and permissions.
func (a *administrator) checkListings() error {
	ctx := a.workload.waiting
	users, usersErr := a.conn.Users(ctx, userPrefix)
	permissions, permissionsErr := a.conn.Permissions(ctx, userPrefix)
	topics, topicsErr := a.conn.TopicPermissions(ctx, userPrefix)
	if err := errors.Join(usersErr, permissionsErr, topicsErr); err != nil {
		return fmt.Errorf("list users and permissions: %w", err)
	}
	listed := accounts{}
	for _, u := range users {
		listed.addUser(u.Name, u.Tags, a.confirmed[u.Name].hash) // a listing has no hashes
	}
	for _, p := range permissions {
		listed.addPermission(p.User, p.Read)
	}
	for _, p := range topics {
		listed.addTopicPermission(p.User, p.Exchange, p.Read)
	}
	if listed.String() != a.confirmed.String() {
		return fmt.Errorf("the leader lists the users %v, but %v were confirmed", listed, a.confirmed)
	}
	return nil
}

func (a accounts) addUser(name string, tags []string, hash string) {
	a[name] = account{tag: strings.Join(tags, ","), hash: hash}
}

func (a accounts) addPermission(user, read string) {
	u := a[user]
	u.permission = read
	a[user] = u
}

func (a accounts) addTopicPermission(user, exchange, read string) {
	u := a[user]
	if u.topics == nil {
		u.topics = map[string]string{}
	}
	u.topics[exchange] = read
	a[user] = u
}

func storedAccounts(m *fsm.Machine) accounts {
	stored := accounts{}
	for _, u := range m.Users() {
		stored.addUser(u.Name, u.Tags, u.Hash)
	}
	for _, p := range m.Permissions() {
		stored.addPermission(p.User, p.Read)
	}
	for _, p := range m.TopicPermissions() {
		stored.addTopicPermission(p.User, p.Exchange, p.Read)
	}
	return stored
}

// compareAccounts waits until every node stores exactly the confirmed users and permissions.
func (n *Nemesis) compareAccounts(confirmed accounts) {
	for deadline := time.Now().Add(drainTimeout); ; time.Sleep(poll) {
		n.checkNodes()
		stored := func(i int) string { return storedAccounts(n.cluster.Server(i).Machine()).String() }
		differing := slices.DeleteFunc(n.cluster.Up(), func(i int) bool { return stored(i) == confirmed.String() })
		if len(differing) == 0 {
			return
		}
		if i := differing[0]; time.Now().After(deadline) {
			n.history.Violation("%s stores the users %s, but %v were confirmed",
				n.cluster.machines[i].name, stored(i), confirmed)
			return
		}
	}
}
