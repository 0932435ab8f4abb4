package main

import (
	"slices"
	"testing"

	"github.com/haobox/haobox/applets"
	"github.com/haobox/haobox/internal/util/cmdtest"
	"github.com/haobox/haobox/internal/util/goldentest"
)

func TestMain(m *testing.M) { cmdtest.Main(m, names(), run) }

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

// TestScripts runs testdata/*.txtar: the applets as commands, without daemons.
func TestScripts(t *testing.T) {
	t.Parallel()
	cmdtest.Scripts(t, "testdata", goldentest.Updating())
}

// TestSymlinks gives the fence agents, the KSYS scripts and the cluster suite one short job each, in the real binary.
func TestSymlinks(t *testing.T) {
	t.Parallel()
	cmdtest.SymlinkScripts(t, "testdata/symlinks", names())
}
