//go:build !linux

package service

import "context"

func (Operator) warnOfLocalState(context.Context, definition, string, []string) {}
