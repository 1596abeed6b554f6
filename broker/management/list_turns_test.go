package management

import (
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/limit/fairshare"
)

// unreadResponse blocks every write until read is closed.
type unreadResponse struct {
	*httptest.ResponseRecorder
	read chan struct{}
}

func (u unreadResponse) Write(b []byte) (int, error) {
	<-u.read
	return len(b), nil
}

func TestLongListsOfOneUserTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, build, read := &api{lists: &fairshare.Turns{PerKey: listsPerUser()}}, make(chan struct{}), make(chan struct{})
		var begun atomic.Int64
		list := func(user string) {
			rows := make([]bool, longList)
			rows[0] = true
			err := objectList(rows, func(first *bool) object {
				if *first {
					begun.Add(1)
				}
				<-build
				return object{"name": make([]byte, 2*streamBuffer/longList)}
			}).respond(&call{api: a, identity: &auth.Identity{Name: user}, ctx: t.Context(),
				w: unreadResponse{httptest.NewRecorder(), read}, r: httptest.NewRequest(get, "/", nil)})
			if err != nil {
				t.Error(err)
			}
		}
		turns := int64(a.lists.PerKey)
		for range turns + 3 {
			go list("busy")
		}
		go list("quiet")
		synctest.Wait()
		if begun.Load() != turns+1 {
			t.Errorf("%d lists are being built, want %d of one user and the other's", begun.Load(), turns)
		}
		close(build)
		synctest.Wait()
		if begun.Load() != turns+4 {
			t.Errorf("only %d lists have begun while their clients do not read", begun.Load())
		}
		close(read)
	})
}
