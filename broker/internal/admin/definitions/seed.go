package definitions

import (
	"context"
	"slices"

	"github.com/warrenmq/warren/broker"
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
	isDefault := func(it item) bool { return new(planner).identify(it.value, []string{"name"}) == name }
	if slices.ContainsFunc(seed.entries[users], isDefault) {
		return nil
	}
	return apply(fsm.DeleteUser{Name: name})
}
