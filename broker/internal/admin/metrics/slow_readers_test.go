package metrics

import (
	"net/http"
	"net/http/httptest"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// unreadResponse is the response of a client that reads nothing.
type unreadResponse struct {
	*httptest.ResponseRecorder
	expired chan struct{}
}

func (u unreadResponse) Write([]byte) (int, error) {
	<-u.expired
	return 0, os.ErrDeadlineExceeded
}

func (u unreadResponse) SetWriteDeadline(time.Time) error {
	close(u.expired)
	return nil
}

func TestSlowReadersHoldNoScrapeSlotsAndBoundedMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := NewHandler(Config{})
		get(h, Path, "") // so that there is something to write
		var scrapes sync.WaitGroup
		var readers []unreadResponse
		for i := range 3 * maxScrapes {
			u, r := unreadResponse{httptest.NewRecorder(), make(chan struct{})}, httptest.NewRequest(http.MethodGet, Path, nil)
			if readers = append(readers, u); i == 0 {
				r.RemoteAddr = "192.0.2.9:1"
			}
			scrapes.Go(func() { h.ServeHTTP(u, r) })
			synctest.Wait()
		}
		if w := get(h, Path, ""); w.Code != http.StatusOK {
			t.Errorf("got status %d: %s", w.Code, w.Body)
		}
		pending := 0
		for i, u := range readers {
			select {
			case <-u.expired:
				if i == 0 {
					t.Error("the only response of another host was ended")
				}
			default:
				pending++
				close(u.expired)
			}
		}
		if pending > 2*maxScrapes {
			t.Errorf("%d responses are in memory", pending)
		}
		scrapes.Wait()
	})
}
