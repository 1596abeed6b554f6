package pemfile

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
)

// Blocks returns a file's PEM blocks. Text between them, indentation and any kind of line ending
// are accepted. A damaged block is an error, since the file may be partly written.
func Blocks(data []byte) ([]*pem.Block, error) {
	var text []byte
	for line := range bytes.Lines(bytes.ReplaceAll(data, []byte("\r\n"), []byte("\n"))) {
		for part := range bytes.SplitSeq(line, []byte("\r")) {
			text = append(append(text, bytes.Trim(part, " \t\n\ufeff")...), '\n')
		}
	}
	// Concatenating files that lack a final newline joins two boundary lines.
	text = bytes.ReplaceAll(text, []byte("----------BEGIN "), []byte("-----\n-----BEGIN "))
	var blocks []*pem.Block
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		blocks = append(blocks, block)
	}
	switch begun := bytes.Count(text, []byte("-----BEGIN ")); {
	case len(bytes.TrimSpace(text)) == 0:
		return nil, errors.New("is empty; it must be in PEM format")
	case begun == 0:
		return nil, errors.New("is not in PEM format (ASCII text with a -----BEGIN line); " +
			"convert a DER or PKCS#12 file with openssl")
	case begun != len(blocks):
		return nil, errors.New("has an incomplete or damaged PEM block; copy the file again")
	}
	return blocks, nil
}

// Certificates returns a file's certificates, of which there is at least one.
func Certificates(data []byte) ([]*x509.Certificate, error) {
	blocks, err := Blocks(data)
	if err != nil {
		return nil, err
	}
	var list []*x509.Certificate
	for _, block := range blocks {
		if block.Type != "CERTIFICATE" {
			continue
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("has an invalid certificate at position %d: %w", len(list)+1, err)
		}
		list = append(list, c)
	}
	if len(list) == 0 {
		return nil, fmt.Errorf("contains %.40q but no CERTIFICATE; check the path", blocks[0].Type)
	}
	return list, nil
}
