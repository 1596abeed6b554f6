//go:build !linux

package usage

import "errors"

var errLinuxOnly = errors.New("only Linux tells")

func of(int) (Usage, error) { return Usage{}, errLinuxOnly }

func listeners(map[uint16]bool) ([]int, error) { return nil, errLinuxOnly }
