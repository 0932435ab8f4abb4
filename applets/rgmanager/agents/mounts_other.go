//go:build !linux

package agents

import "errors"

// parseMounts fails, because only Linux has such a table.
func parseMounts([]byte) ([]Mount, error) { return nil, errors.ErrUnsupported }
