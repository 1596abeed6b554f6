package cli

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// pipeKinds are the ways in which a program starts another and reads its output.
var pipeKinds = map[string]func() (r, w *os.File, err error){
	"pipe": os.Pipe,
	"socket pair": func() (r, w *os.File, err error) {
		fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
		return os.NewFile(uintptr(fds[0]), "reader"), os.NewFile(uintptr(fds[1]), "writer"), err
	},
}

// awaitInput waits until r has something to read, without reading it.
func awaitInput(r *os.File) {
	for fds := []unix.PollFd{{Fd: int32(r.Fd()), Events: unix.POLLIN}}; fds[0].Revents == 0; {
		_, _ = unix.Poll(fds, -1)
	}
}

// The queue drops a message at its first failed delivery.
func TestUnreadMessagesStayInTheirQueue(t *testing.T) {
	t.Setenv("WARREN_SERVERS", startNode(t, anyPorts(t.TempDir())...).native)
	const total = 300
	var bodies []string
	for i := range total {
		bodies = append(bodies, fmt.Sprintln("message", i))
	}
	head := func(r *os.File) string {
		line, _ := bufio.NewReader(r).ReadString('\n')
		return line
	}
	crash := func(r *os.File) string {
		awaitInput(r)
		return ""
	}
	partial := func(r *os.File) string {
		_, _ = r.Read(make([]byte, 3))
		return ""
	}
	all := func(r *os.File) string {
		text, _ := io.ReadAll(r)
		return string(text)
	}
	for kind, open := range pipeKinds {
		for _, c := range []struct {
			name, line string
			read       func(*os.File) string
			status     int
			taken      int
		}{
			{"head", "consume q --wait 1s", head, exitPipeClosed, 1},
			{"head with a count", "consume q --count 100", head, exitPipeClosed, 1},
			{"head of the only message", "consume q --count 1", head, 0, 1},
			{"no read", "consume q --count 300", crash, exitPipeClosed, 0},
			{"part of a message", "consume q --count 1", partial, exitPipeClosed, 0},
			{"get without a read", "get q", crash, exitPipeClosed, 0},
			{"everything", "consume q --count 299", all, 0, 299},
		} {
			t.Run(kind+"/"+c.name, func(t *testing.T) {
				warren(t, "", words("declare queue q --durable --argument x-delivery-limit=0")...)
				defer warren(t, "", words("delete queue q --yes")...)
				warren(t, strings.Join(bodies, ""), words("publish '' q")...)
				r, w, err := open()
				must(t, err)
				read := make(chan string, 1)
				go func() {
					defer r.Close()
					read <- c.read(r)
				}()
				failure, status := runWithOutput(w, c.line)
				must(t, w.Close())
				if status != c.status || failure != "" {
					t.Errorf("got status %d and %q, want status %d", status, failure, c.status)
				}
				if got, want := <-read, strings.Join(bodies[:c.taken], ""); got != want {
					t.Errorf("the reader got %q, want %q", got, want)
				}
				left := warren(t, "", words("peek q --json --limit 0")...)
				if got, want := strings.Count(left, "\n"), total-c.taken; got != want {
					t.Errorf("%d messages are left, want %d", got, want)
				}
			})
		}
	}
}

func TestStalledReaderDoesNotPreventAnInterrupt(t *testing.T) {
	t.Setenv("WARREN_SERVERS", startNode(t, anyPorts(t.TempDir())...).native)
	warren(t, "", words("declare queue q --durable --argument x-delivery-limit=0")...)
	warren(t, "a\nb\n", words("publish '' q")...)
	for line, want := range map[string]int{"consume q": 0, "consume q --count 2": 1, "get q": 1} {
		r, w, err := os.Pipe()
		must(t, err)
		defer r.Close()
		exe, err := os.Executable()
		must(t, err)
		child, err := os.StartProcess(exe, append([]string{exe}, words(line)...),
			&os.ProcAttr{Env: append(os.Environ(), asProgram+"=1"), Files: []*os.File{nil, w, nil}})
		must(t, err)
		must(t, w.Close())
		awaitInput(r)
		_ = child.Signal(unix.SIGTERM) // the status shows if it has already exited
		state, err := child.Wait()
		must(t, err)
		if state.ExitCode() != want {
			t.Errorf("%s: got %v, want status %d", line, state, want)
		}
		if left := strings.Count(warren(t, "", words("peek q --json")...), "\n"); left != 2 {
			t.Fatalf("%s: %d messages are left, want 2", line, left)
		}
	}
}
