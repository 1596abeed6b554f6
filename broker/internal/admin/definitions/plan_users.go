package definitions

import (
	"cmp"
	"slices"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/diagnosis"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/auth/password"
	"github.com/warrenmq/warren/fsm"
)

// accounts is the planner's knowledge of users.
type accounts struct {
	importer    string            // the user who gets access to new vhosts; may be ""
	defaultUser auth.DefaultLogin // Active until the plan adopts the user
	adoption    func() (*fsm.AdoptDefaultUser, error)
	// retireDefault deletes the default user unless the document defines it as the settings do.
	retireDefault bool

	hasher   *password.Hasher
	unhashed []newPassword
}

// newPassword is a password in clear text. Hashing is slow, so it waits until the plan is accepted.
type newPassword struct {
	secret  string
	command *fsm.PutUser
}

// credentials are a user's password in one of two forms, or neither.
type credentials struct {
	secret string
	hash   password.Hash
}

func (p *planner) isDefault(user string) bool {
	return p.defaultUser.Active && user == p.defaultUser.Name
}

// adopt stores the default user, which a command may refer to only then.
func (p *planner) adopt(user string) {
	if !p.isDefault(user) {
		return
	}
	p.defaultUser.Active = false
	c, err := p.adoption()
	if p.err = cmp.Or(p.err, err); c != nil {
		p.try("", always(*c))
	}
}

// retire deletes the default user if that is wanted and has not happened yet.
func (p *planner) retire() {
	if name := p.defaultUser.Name; p.retireDefault && p.isDefault(name) {
		p.adopt(name)
		p.try("", always(fsm.DeleteUser{Name: name}))
	}
}

func (p *planner) planUsers() {
	isDefault := func(it item) bool { return p.isDefault(p.identify(it.value, []string{"name"})) }
	if list := p.document.entries[users]; len(list) > 0 && !slices.ContainsFunc(list, isDefault) &&
		!slices.ContainsFunc(p.document.entries[permissions], p.concernsDefault) {
		p.retire()
	}
	p.each(users, p.planUser, "name")
}

func (p *planner) concernsDefault(it item) bool {
	return p.isDefault(p.identify(it.value, []string{"user"}))
}

// restrictsDefault reports whether the document's permissions need the default user to be stored.
func (p *planner) restrictsDefault() bool {
	isFull := func(v value, key string) bool { return p.identify(v, []string{key}) == auth.MatchAll }
	return slices.ContainsFunc(p.document.entries[topicPermissions], p.concernsDefault) ||
		slices.ContainsFunc(p.document.entries[permissions], func(it item) bool {
			return p.concernsDefault(it) &&
				!(isFull(it.value, "configure") && isFull(it.value, "write") && isFull(it.value, "read"))
		})
}

func (p *planner) planUser(e *entry) {
	e.name = e.label("name")
	current, _ := p.draft.User(e.name)
	if p.isDefault(e.name) {
		current.Tags = []string{auth.AdministratorTag}
	}
	c := &fsm.PutUser{Name: e.name, Tags: e.tags("tags", current.Tags)}
	given := e.credentials()
	limits := slices.Concat(e.limits(e.child("limits")), e.limits(e.child(ownLimits)))
	if !e.ok() {
		return
	}
	for _, warning := range diagnosis.TagWarnings(c.Tags) {
		e.warn("%s", warning)
	}
	if !p.isDefault(e.name) || !slices.Equal(c.Tags, current.Tags) || !p.isDefaultPassword(given) ||
		p.restrictsDefault() {
		if p.isDefault(e.name) {
			p.retire()
			p.adopt(e.name)
			e.outcome = updated
		}
		p.setPassword(e, c, given)
		p.change(e, "", func(uint64) fsm.Command { return *c })
	}
	for _, l := range limits {
		p.change(e, "", always(fsm.PutLimit{User: e.name, Name: l.name, Value: l.value}))
	}
}

// credentials reads a user's password. The length of a hash decides its algorithm, because exports
// before RabbitMQ 3.6 name none.
func (e *entry) credentials() (c credentials) {
	c.secret = e.text("password", "")
	algorithm, text := e.text("hashing_algorithm", ""), e.text("password_hash", "")
	if own := e.text(ownHash, ""); own != "" && c.secret == "" && text == "" {
		algorithm, text = "", own
	}
	if err := (broker.UserChange{Password: c.secret, Hash: text}).Check(); err != nil {
		e.fail("%s", withoutCode(err.Error()))
	} else if text != "" {
		if c.hash, err = password.Parse(cmp.Or(algorithm, password.AlgorithmOf(text)), text); err != nil {
			e.fail("%v", err)
		}
	}
	return c
}

func (p *planner) isDefaultPassword(c credentials) bool {
	switch login := p.defaultUser; {
	case c.secret != "" && login.Password != "":
		return c.secret == login.Password
	case c.secret != "":
		return p.matches(login.Hash, c.secret)
	default:
		return c.hash.Text != "" && c.hash.Text == login.Hash.Text || p.matches(c.hash, login.Password)
	}
}

func (p *planner) matches(hash password.Hash, secret string) bool {
	if hash.Text == "" {
		return false
	}
	ok, err := p.hasher.Verify(p.ctx, hash, secret, nil)
	p.err = cmp.Or(p.err, err)
	return ok
}

// setPassword completes c. It keeps a stored hash that is known to be of the same password.
func (p *planner) setPassword(e *entry, c *fsm.PutUser, given credentials) {
	current, _ := p.draft.User(e.name)
	stored := password.Hash{Algorithm: current.Algorithm, Text: current.Hash}
	switch {
	case given.secret != "":
		if c.KeepPassword = p.matches(stored, given.secret); !c.KeepPassword {
			c.Algorithm, c.Hash = password.Argon2id, "pending"
			p.unhashed = append(p.unhashed, newPassword{given.secret, c})
		}
	case given.hash.Text == stored.Text, hasDefaultPassword(p.draft.Adoption, p.defaultUser, current) && p.isDefaultPassword(given):
		c.KeepPassword = true
	case given.hash.Text == "" && e.name == p.importer:
		c.KeepPassword = true
		e.warn("the entry has no password; the importing user keeps the current one")
	case given.hash.Text == "":
		e.warn("the entry has no password, so the user's current password is removed")
	default:
		c.Algorithm, c.Hash = given.hash.Algorithm, given.hash.Text
	}
}

// hasDefaultPassword reports whether u is the adopted default user and still has the configured
// password.
func hasDefaultPassword(adoptionOf func(user string) (fsm.Adoption, bool), login auth.DefaultLogin, u fsm.UserInfo) bool {
	adoption, adopted := adoptionOf(u.Name)
	return adopted && !login.Active && u.Name == login.Name && u.Hash == adoption.Hash
}

// hashPasswords completes the commands that set a password given in clear text.
func (p *planner) hashPasswords() error {
	for _, n := range p.unhashed {
		hash, err := p.hasher.Hash(p.ctx, n.secret)
		if err != nil {
			return err
		}
		n.command.Algorithm, n.command.Hash = hash.Algorithm, hash.Text
	}
	return nil
}

// locateUser sets the user and the vhost of a permission. The entry fails unless both exist.
func (p *planner) locateUser(e *entry) {
	e.name = e.label("user")
	named := e.ok()
	p.locate(e)
	if p.assume {
		p.draft.Try(fsm.PutUser{Name: e.name, KeepTags: true, KeepPassword: true})
	}
	switch _, found := p.draft.User(e.name); {
	case found, p.isDefault(e.name), !named:
	case p.broken[reference{section: users, name: e.name}]:
		e.outcome = failed
	default:
		e.failAt(e.get("user"), "user %.255q does not exist; create it or add it to the section users", e.name)
	}
}

func (p *planner) planPermission(e *entry) {
	p.locateUser(e)
	e.require("configure", "write", "read")
	user, configure, write, read := e.name, e.text("configure", ""), e.text("write", ""), e.text("read", "")
	full := configure == auth.MatchAll && write == auth.MatchAll && read == auth.MatchAll
	if !e.ok() || full && p.isDefault(user) {
		return
	}
	p.adopt(user)
	p.change(e, e.vhost, func(vhost uint64) fsm.Command {
		return fsm.PutPermission{Vhost: vhost, User: user, Configure: configure, Write: write, Read: read}
	})
}

func (p *planner) planTopicPermission(e *entry) {
	p.locateUser(e)
	e.require("exchange", "write", "read")
	user, exchange, write, read := e.name, e.text("exchange", ""), e.text("write", ""), e.text("read", "")
	if e.ok() {
		p.adopt(user)
	}
	p.change(e, e.vhost, func(vhost uint64) fsm.Command {
		return fsm.PutTopicPermission{Vhost: vhost, User: user, Exchange: exchange, Write: write, Read: read}
	})
}
