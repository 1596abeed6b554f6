package definitions

import (
	"context"
	"slices"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/fsm"
)

// importSeed imports the first definitions of a cluster, whose users replace the default user. It can
// be repeated after an interruption, but never restores a default user that was changed or deleted.
func importSeed(ctx context.Context, state *fsm.Machine, i *broker.Importer, seed *Document) error {
	name := i.DefaultLogin().Name
	user, _ := state.User(name)
	if record, adopted := state.Adoption(name); adopted && user.Hash != record.Hash {
		return nil
	}
	apply := func(c fsm.Command) error { return i.Apply(ctx, []broker.Change{{Command: always(c)}}) }
	adoption, err := i.Adoption(ctx)
	if adoption != nil {
		err = apply(adoption)
	}
	if err != nil {
		return err
	}
	if _, exists := state.Vhost("/"); exists { // no import creates it
		if err := i.Apply(ctx, i.Defaults().NewVhost("/")); err != nil {
			return err
		}
	}
	if _, err := Import(ctx, i, seed, Options{}); err != nil {
		return err
	}
	isDefault := func(it item) bool { return it.seedField("name") == name }
	if slices.ContainsFunc(seed.entries[users], isDefault) {
		return nil
	}
	return apply(fsm.DeleteUser{Name: name})
}

func (it item) seedField(key string) string { return new(planner).identify(it.value, []string{key}) }

// replaceGuest creates the seed's users in a cluster that was used without a seed. Its default user
// existed only in its settings, so guest with the password guest would take that user's place. Stored
// users and vhosts stay as they are. Guest is removed last, so that an interrupted call is repeated.
func (l *Loader) replaceGuest(ctx context.Context, state *fsm.Machine, i *broker.Importer) error {
	isGuest := func(it item) bool { return it.seedField("name") == auth.Guest }
	isBuiltIn := func(it item) bool { return isGuest(it) && it.seedField("password") == auth.Guest }
	named := l.seed.entries[users]
	if l.keepGuest || len(named) == 0 || slices.ContainsFunc(named, isBuiltIn) ||
		i.DefaultLogin() != (auth.DefaultLogin{Name: auth.Guest, Password: auth.Guest, Active: true}) {
		return nil
	}
	if err := awaitRecordLevel(ctx, state, i); err != nil {
		return err
	}
	hasUser := func(name string) bool { _, ok := state.User(name); return ok && name != auth.Guest }
	hasVhost := func(name string) bool { _, ok := state.Vhost(name); return ok }
	absent := func(s section, key string, exists func(string) bool) []item {
		return slices.DeleteFunc(slices.Clone(l.seed.entries[s]), func(it item) bool { return exists(it.seedField(key)) })
	}
	missing := &Document{roots: l.seed.roots, entries: map[section][]item{users: absent(users, "name", hasUser),
		vhosts: absent(vhosts, "name", hasVhost), permissions: absent(permissions, "user", hasUser)}}
	if _, err := Import(ctx, i, missing, Options{}); err != nil {
		return err
	}
	l.log.Warn("the configured default user replaces the built-in user guest", "audit", "definitions.load")
	adoption, err := i.Adoption(ctx)
	if adoption == nil || slices.ContainsFunc(named, isGuest) {
		return err
	}
	return i.Apply(ctx, []broker.Change{{Command: always(adoption)}, {Command: always(fsm.DeleteUser{Name: auth.Guest})}})
}
