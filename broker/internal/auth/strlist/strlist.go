// Package strlist encodes a list of strings as one string. Unlike JSON it keeps bytes that are not
// UTF-8, which names and permission patterns may contain. An item can itself be an encoded list.
package strlist

import (
	"encoding/binary"
	"errors"
)

// ErrTruncated reports an item that is longer than the rest of its list.
var ErrTruncated = errors.New("truncated list of strings")

// Join encodes items, each as its length in unsigned varint form followed by its bytes.
func Join(items ...string) string {
	var b []byte
	for _, item := range items {
		b = append(binary.AppendUvarint(b, uint64(len(item))), item...)
	}
	return string(b)
}

// Split is the inverse of Join. The items are substrings of list.
func Split(list string) (items []string, err error) {
	for list != "" {
		size, n := binary.Uvarint([]byte(list[:min(len(list), binary.MaxVarintLen64)]))
		if n <= 0 || size > uint64(len(list)-n) {
			return nil, ErrTruncated
		}
		end := n + int(size)
		items, list = append(items, list[n:end]), list[end:]
	}
	return items, nil
}

// JoinFunc encodes each of values as one item.
func JoinFunc[T any](values []T, encode func(T) string) string {
	items := make([]string, len(values))
	for i, v := range values {
		items[i] = encode(v)
	}
	return Join(items...)
}

// SplitFunc is the inverse of JoinFunc.
func SplitFunc[T any](list string, decode func(string) (T, error)) (values []T, err error) {
	items, err := Split(list)
	for _, item := range items {
		v, err := decode(item)
		if err != nil {
			return nil, err
		}
		values = append(values, v)
	}
	return values, err
}
