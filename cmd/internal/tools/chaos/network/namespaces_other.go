//go:build !linux

package network

func openNamespaces(int) (Network, error) { return nil, errUnsupported }
