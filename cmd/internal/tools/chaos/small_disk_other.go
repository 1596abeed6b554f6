//go:build !linux

package chaos

import "errors"

type smallDisk struct{}

func newSmallDisk(int) (*smallDisk, error) {
	return nil, errors.New("a detached tmpfs requires Linux")
}

func (*smallDisk) path() string     { return "" }
func (*smallDisk) close() error     { return nil }
func (*smallDisk) fill(int64) error { return nil }
func (*smallDisk) release() error   { return nil }
