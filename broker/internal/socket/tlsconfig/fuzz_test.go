package tlsconfig

import (
	"errors"
	"testing"
)

// FuzzFiles checks that any contents give either a result or an error that names the file.
func FuzzFiles(f *testing.F) {
	f.Add([]byte("-----BEGIN CERTIFICATE-----\r\nMAA=\r\n-----END CERTIFICATE----------BEGIN X"))
	f.Add([]byte("-----BEGIN PRIVATE KEY-----\nDEK-Info: x\n\nMAA=\n-----END PRIVATE KEY-----\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		in := file{role: CertFile, path: "f", data: data}
		_, pairErr := identity{in, in, in}.parse(nil)
		_, caErr := parseAuthorities(in)
		for _, err := range []error{pairErr, caErr} {
			if _, ok := errors.AsType[*FileError](err); err != nil && !ok {
				t.Fatalf("%v does not name the file", err)
			}
		}
	})
}
