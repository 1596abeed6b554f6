//go:build !linux

package usage

import "errors"

var errLinuxOnly = errors.New("process usage is available only on Linux")

func of(int) (Usage, error) { return Usage{}, errLinuxOnly }

func peak(int) (int64, error) { return 0, errLinuxOnly }

func resetPeak(int) error { return errLinuxOnly }

func listeners(map[uint16]bool) ([]int, error) { return nil, errLinuxOnly }

func disk(string) (int64, error) { return 0, errLinuxOnly }

func free(string) (int64, error) { return 0, errLinuxOnly }

func evict(string) error { return errLinuxOnly }
