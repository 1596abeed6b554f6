package cli

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/warrenmq/warren/cmd/internal/cli/rabbitctl"
	"github.com/warrenmq/warren/cmd/internal/host/adminsocket"
	"github.com/warrenmq/warren/cmd/internal/host/poll"
	"github.com/warrenmq/warren/cmd/internal/host/rabbitconf"
)

// restartAsOwnerOf replaces a process of root with one of the user who owns a directory, or else its
// nearest parent. Root would create files that the service's user cannot open.
func restartAsOwnerOf(dir string) error {
	var owner syscall.Stat_t
	for syscall.Stat(dir, &owner) != nil && dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
	}
	if os.Geteuid() != 0 || owner.Uid == 0 {
		return nil
	}
	groups := []int{int(owner.Gid)}
	if account, err := user.LookupId(fmt.Sprint(owner.Uid)); err == nil {
		others, _ := account.GroupIds()
		groups = nil
		for _, id := range append([]string{account.Gid}, others...) {
			gid, err := strconv.Atoi(id)
			if err != nil {
				return fmt.Errorf("read the groups of %s: %w", account.Username, err)
			}
			groups = append(groups, gid)
		}
	}
	program, err := os.Executable()
	if err = cmp.Or(err, syscall.Setgroups(groups), syscall.Setgid(groups[0]), syscall.Setuid(int(owner.Uid))); err == nil {
		err = syscall.Exec(program, os.Args, os.Environ())
	}
	return fmt.Errorf("run as user %d, who owns %s: %w", owner.Uid, dir, err)
}

// detach starts the node in the background, and waits until it is ready or needs other nodes to start.
func detach(ctx context.Context, site rabbitconf.Site) error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	_ = os.MkdirAll(filepath.Dir(site.LogFile()), 0o755) // the next call reports a failure
	log, err := os.OpenFile(site.LogFile(), os.O_CREATE|os.O_APPEND|os.O_RDWR, 0o640)
	if err != nil {
		return fmt.Errorf("%w; set RABBITMQ_LOG_BASE to another directory", err)
	}
	defer log.Close()
	start, _ := log.Seek(0, io.SeekEnd)
	child := &exec.Cmd{Path: program, Args: os.Args[:1], Stdout: log, Stderr: log, SysProcAttr: &syscall.SysProcAttr{Setsid: true}}
	if err := child.Start(); err != nil {
		return err
	}
	for progressed := time.Now(); poll.Sleep(ctx, 10*time.Millisecond); {
		var status syscall.WaitStatus
		if pid, _ := syscall.Wait4(child.Process.Pid, &status, syscall.WNOHANG, nil); pid > 0 {
			text, _ := io.ReadAll(io.NewSectionReader(log, start, 64<<10))
			return exitError{max(1, status.ExitStatus()), fmt.Errorf("the node did not start; %s has:\n%s", log.Name(), bytes.TrimSpace(text))}
		}
		switch node, err := rabbitctl.Describe(ctx, site); {
		case err != nil, node.PID != child.Process.Pid:
		case node.NotReady == "", rabbitctl.MissingPeers(ctx, site) != "":
			return nil
		case node.IsProgressing():
			progressed = time.Now()
		case time.Since(progressed) > adminsocket.JoinTimeout:
			return fmt.Errorf("the node keeps running and logs to %s, but is not ready: %s", log.Name(), node.NotReady)
		}
	}
	return ctx.Err()
}
