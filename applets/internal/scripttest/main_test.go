//go:build linux && (integration || system)

// Package scripttest has only tests: those that call the applets by their names, and need a build tag. The test
// program answers to these names itself, so they also run in a guest without the go command, and the race detector
// sees the applets. The plain scripts run in the same way from main_test.go at the top.
package scripttest

import (
	"os"
	"slices"
	"testing"

	"github.com/haobox/haobox/applets"
	"github.com/haobox/haobox/internal/util/cmdtest"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform/host"
)

// testdata is the folder of all scripts, at the top of the project.
const testdata = "../../../testdata/"

func TestMain(m *testing.M) { cmdtest.Main(m, names(), run) }

// run is the function of that name in main.go, which no package can import.
func run() int {
	host.Settle()
	env := host.Env()
	defer host.End(env)
	return exit.Status(applets.Main(host.Context(), env, os.Args), env.Stderr)
}

// names are all names that the binary answers to, but for those that would hide the programs of others.
func names() []string {
	var out []string
	for _, e := range applets.All() {
		if len(e.Links) > 0 {
			out = append(append(out, e.Name), e.Aliases...)
		}
	}
	return slices.DeleteFunc(out, func(name string) bool { return name == "ping" })
}
