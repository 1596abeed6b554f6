package cli

import "errors"

func limitOpenFiles(uint64) error { return errors.ErrUnsupported }
