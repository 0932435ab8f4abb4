//go:build !linux

package haobox

import (
	"context"
	"errors"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/internal/admin/fencedevice"
	"github.com/haobox/haobox/internal/config/secrets"
	"github.com/haobox/haobox/platform"
)

var errNoMember = errors.New("a cluster runs only on Linux")

// consultAgent leaves the options to the nodes.
func (*deviceCommands) consultAgent(*cli.Context, string, *fencedevice.Spec, bool) error { return nil }

func (terminal) askSecret(*cli.Context) func(string) (string, error) {
	return func(string) (string, error) { return "", errNoMember }
}

type memberSecrets struct{ env platform.Env }

func (memberSecrets) Value(string) string                          { return "" }
func (memberSecrets) Change(context.Context, secrets.Change) error { return errNoMember }
