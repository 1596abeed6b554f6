package command

import "github.com/warrenmq/warren/fsm/internal/base/wire"

// The commands in this file fail with PreconditionFailed if a field is invalid or a limit is reached,
// and set Applied.Access if they change anything. The state machine stores password hashes without
// interpreting them, and never puts one into a Result.

// Limits of users and permissions.
const (
	MaxUsers            = 65_536
	MaxUserTags         = 32      // per user
	MaxPermissions      = 262_144 // in all vhosts together
	MaxTopicPermissions = 262_144 // in all vhosts together
	MaxAdoptions        = 1024    // distinct names given to AdoptDefaultUser
	MaxDefaultLogins    = 256     // that SetDefaultLogin remembers
	MaxHashBytes        = 1024    // of a password hash, as text
)

// PutUser creates or changes a user. Result.Created is true if the name was new. The name and each
// tag must be 1 to MaxNameBytes bytes of UTF-8 without control characters, and a tag must not
// contain a comma. An empty Hash means that the user has no password.
//
// With KeepTags, Tags is ignored; with KeepPassword, Algorithm and Hash are. An existing user then
// keeps its tags or its password, and a new user has none.
type PutUser struct {
	Name                   string
	Tags                   []string
	Algorithm, Hash        string
	KeepTags, KeepPassword bool
}

func (PutUser) opcode() Opcode { return OpPutUser }

func (c PutUser) appendTo(b []byte) []byte {
	b = wire.AppendString(wire.AppendArray(b, 6), c.Name)
	b = appendStrings(wire.AppendArray(b, len(c.Tags)), c.Tags...)
	b = appendStrings(b, c.Algorithm, c.Hash)
	return wire.AppendBool(wire.AppendBool(b, c.KeepTags), c.KeepPassword)
}

func decodePutUser(d *Decoder) Command {
	d.ExpectArray(6)
	return &PutUser{Name: d.Str(), Tags: d.tags(), Algorithm: d.Str(), Hash: d.Str(),
		KeepTags: d.Bool(), KeepPassword: d.Bool()}
}

// DeleteUser removes a user with its permissions, topic permissions and limits. It fails with
// NotFound if the user does not exist.
type DeleteUser struct{ Name string }

func (DeleteUser) opcode() Opcode { return OpDeleteUser }

func (c DeleteUser) appendTo(b []byte) []byte {
	return wire.AppendString(wire.AppendArray(b, 1), c.Name)
}

func decodeDeleteUser(d *Decoder) Command {
	d.ExpectArray(1)
	return &DeleteUser{Name: d.Str()}
}

// PutPermission creates or replaces a user's permission for a vhost. CompilePattern must accept the
// three patterns. It fails with NotFound unless the vhost and the user exist. Result.Created is
// true if the user had no permission for the vhost.
type PutPermission struct {
	Vhost                        uint64
	User, Configure, Write, Read string
}

func (PutPermission) opcode() Opcode { return OpPutPermission }

func (c PutPermission) appendTo(b []byte) []byte {
	b = wire.AppendUint(wire.AppendArray(b, 5), c.Vhost)
	return appendStrings(b, c.User, c.Configure, c.Write, c.Read)
}

func decodePutPermission(d *Decoder) Command {
	d.ExpectArray(5)
	return &PutPermission{Vhost: d.Uint(), User: d.Str(), Configure: d.Str(), Write: d.Str(), Read: d.Str()}
}

// DeletePermission removes a user's permission for a vhost, but not its topic permissions. It fails
// with NotFound if there is none.
type DeletePermission struct {
	Vhost uint64
	User  string
}

func (DeletePermission) opcode() Opcode { return OpDeletePermission }

func (c DeletePermission) appendTo(b []byte) []byte {
	return wire.AppendString(wire.AppendUint(wire.AppendArray(b, 2), c.Vhost), c.User)
}

func decodeDeletePermission(d *Decoder) Command {
	d.ExpectArray(2)
	return &DeletePermission{Vhost: d.Uint(), User: d.Str()}
}

// PutTopicPermission creates or replaces a user's topic permission for an exchange, which need not
// exist. Its results are those of PutPermission.
type PutTopicPermission struct {
	Vhost                       uint64
	User, Exchange, Write, Read string
}

func (PutTopicPermission) opcode() Opcode { return OpPutTopicPermission }

func (c PutTopicPermission) appendTo(b []byte) []byte {
	b = wire.AppendUint(wire.AppendArray(b, 5), c.Vhost)
	return appendStrings(b, c.User, c.Exchange, c.Write, c.Read)
}

func decodePutTopicPermission(d *Decoder) Command {
	d.ExpectArray(5)
	return &PutTopicPermission{Vhost: d.Uint(), User: d.Str(), Exchange: d.Str(), Write: d.Str(), Read: d.Str()}
}

// DeleteTopicPermission removes a user's topic permission for Exchange or, with All, for every
// exchange of the vhost. It fails with NotFound if there is none.
type DeleteTopicPermission struct {
	Vhost          uint64
	User, Exchange string
	All            bool
}

func (DeleteTopicPermission) opcode() Opcode { return OpDeleteTopicPermission }

func (c DeleteTopicPermission) appendTo(b []byte) []byte {
	b = wire.AppendUint(wire.AppendArray(b, 4), c.Vhost)
	return wire.AppendBool(appendStrings(b, c.User, c.Exchange), c.All)
}

func decodeDeleteTopicPermission(d *Decoder) Command {
	d.ExpectArray(4)
	return &DeleteTopicPermission{Vhost: d.Uint(), User: d.Str(), Exchange: d.Str(), All: d.Bool()}
}

// AdoptDefaultUser turns the user that a node's settings define into a stored user. It succeeds
// without effect unless the hash recorded for Name is Previous ("" for none), so only one of several
// concurrent adoptions takes effect. Result.Created is true for that one.
//
// The command records Hash, which must not be empty, and creates the user or replaces it under a
// new number. The user gets that password, the administrator tag, full permissions for every
// existing vhost and no topic permissions, and keeps its limits. MaxUsers and MaxPermissions do not
// apply, so that they cannot prevent the recovery of a lost password.
type AdoptDefaultUser struct{ Name, Algorithm, Hash, Previous string }

func (AdoptDefaultUser) opcode() Opcode { return OpAdoptDefaultUser }

func (c AdoptDefaultUser) appendTo(b []byte) []byte {
	return appendStrings(wire.AppendArray(b, 4), c.Name, c.Algorithm, c.Hash, c.Previous)
}

func decodeAdoptDefaultUser(d *Decoder) Command {
	d.ExpectArray(4)
	return &AdoptDefaultUser{Name: d.Str(), Algorithm: d.Str(), Hash: d.Str(), Previous: d.Str()}
}

// SetDefaultLogin gives the default user a name and a password hash, which must not be empty. The
// state remembers the logins that it replaces; beyond MaxDefaultLogins, it forgets the oldest.
//
// The command succeeds without effect unless the current login has the hash Previous, and the
// adoption of Name has the hash Adopted ("" for none in both). Result.Created is true if it takes effect.
type SetDefaultLogin struct{ Name, Algorithm, Hash, Previous, Adopted string }

func (SetDefaultLogin) opcode() Opcode { return OpSetDefaultLogin }

func (c SetDefaultLogin) appendTo(b []byte) []byte {
	return appendStrings(wire.AppendArray(b, 5), c.Name, c.Algorithm, c.Hash, c.Previous, c.Adopted)
}

func decodeSetDefaultLogin(d *Decoder) Command {
	d.ExpectArray(5)
	return &SetDefaultLogin{Name: d.Str(), Algorithm: d.Str(), Hash: d.Str(), Previous: d.Str(), Adopted: d.Str()}
}

// MarkNewCluster sets AccessDefaults.NewCluster. Only the logs of releases up to 0.6.0 have it.
type MarkNewCluster struct{}

func (MarkNewCluster) opcode() Opcode { return OpMarkNewCluster }

func (MarkNewCluster) appendTo(b []byte) []byte { return wire.AppendArray(b, 0) }

func decodeMarkNewCluster(d *Decoder) Command {
	d.ExpectArray(0)
	return &MarkNewCluster{}
}
