package fsm

import (
	"strconv"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/command"
)

func TestDefaultLoginIsReplicatedState(t *testing.T) {
	hashes := map[uint64]bool{}
	for _, login := range []DefaultLogin{{}, {Name: "a", Hash: "h"}, {Name: "b", Hash: "h"}, {Name: "a", Hash: "i"},
		{Name: "a", Algorithm: "x", Hash: "h"}} {
		w := newHarness(t)
		w.do(raiseTo(feature.DefaultLogin)...)
		w.one(SetDefaultLogin{Name: login.Name, Algorithm: login.Algorithm, Hash: login.Hash})
		w.reload()
		w.is("login after a snapshot", w.DefaultLogins().Current(), login)
		hashes[stateOf(w.Machine).hash()] = true
	}
	w := newHarness(t)
	w.is("different hashes", len(hashes), 5)
	w.do(raiseTo(feature.DefaultLogin - 1)...)
	w.wantRefusal(w.one(SetDefaultLogin{Name: "a", Hash: "h"}), "needs feature level 29")
}

func TestDefaultLoginChangesOnlyFromTheStateThatWasRead(t *testing.T) {
	w := newTarget(t)
	w.is("first login", w.one(SetDefaultLogin{Name: "a", Hash: "1"}).Created, true)
	w.is("concurrent first login", w.one(SetDefaultLogin{Name: "a", Hash: "2"}).Created, false)
	w.do(AdoptDefaultUser{Name: "a", Hash: "1"})
	w.is("login before an adoption", w.one(SetDefaultLogin{Name: "a", Hash: "2", Previous: "1"}).Created, false)
	w.is("login after it", w.one(SetDefaultLogin{Name: "a", Hash: "2", Previous: "1", Adopted: "1"}).Created, true)
	w.is("logins", w.DefaultLogins(), DefaultLogins{{Name: "a", Hash: "1"}, {Name: "a", Hash: "2"}})
}

func TestReplacedDefaultLoginsAreBounded(t *testing.T) {
	w := newTarget(t)
	for n := range command.MaxDefaultLogins + 2 {
		w.do(SetDefaultLogin{Name: "a", Hash: strconv.Itoa(n), Previous: w.DefaultLogins().Current().Hash})
	}
	w.is("logins", len(w.DefaultLogins()), command.MaxDefaultLogins)
	w.is("oldest hash", w.DefaultLogins()[0].Hash, "2")
}

func TestRestoreKeepsTheTargetsDefaultLogin(t *testing.T) {
	source, target := newTarget(t), newTarget(t)
	source.do(SetDefaultLogin{Name: "old", Hash: "1"})
	target.do(SetDefaultLogin{Name: "own", Hash: "2"})
	target.restoreFrom(source, FinishRestore{})
	target.is("logins", target.DefaultLogins(), DefaultLogins{{Name: "own", Hash: "2"}})
}
