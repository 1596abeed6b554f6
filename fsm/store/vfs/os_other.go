//go:build !linux && !darwin && !windows

package vfs

import "os"

func syncData(f *os.File) error { return f.Sync() }

func allocate(*os.File, int64) error { return nil }
