//go:build !linux

package adminsocket

import (
	"errors"
	"net"
	"os"
)

func tryLock(*os.File) error             { return errors.ErrUnsupported }
func peerUID(*net.UnixConn) (int, error) { return -1, errors.ErrUnsupported }
