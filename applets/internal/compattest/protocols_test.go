//go:build linux

// This file collects what a rolling update depends on: the protocol versions that rgmanager and fenced speak. Their
// own tests compare the messages and decisions of each version with golden files. The facts here keep -update from
// changing those of a release. TestPreviousReleases and the lab's cases update-* run the old binaries themselves.

package compattest

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"strconv"
	"testing"
)

// protocols say where each daemon declares its versions, and where the golden files of a version are.
var protocols = []struct{ daemon, source, wire, decisions string }{
	{
		"rgmanager", "applets/rgmanager/state/version.go",
		"applets/rgmanager/state/testdata/wire-%d.golden", "applets/rgmanager/executor/testdata/decisions/%d/*",
	},
	{
		"fenced", "applets/fenced/fencing/wire.go",
		"applets/fenced/fencing/testdata/wire-%d.golden", "applets/fenced/fencing/testdata/decisions/%d/*",
	},
}

func collectProtocols(t *testing.T, f *facts) {
	for _, p := range protocols {
		for v := constant(t, p.source, "oldest"); v <= constant(t, p.source, "version"); v++ {
			f.add(p.daemon, "speaks version %d", v)
			for _, file := range append(glob(t, fmt.Sprintf(p.decisions, v)), fmt.Sprintf(p.wire, v)) {
				f.add(file, "has the SHA-256 sum %x", sha256.Sum256([]byte(read(t, file))))
			}
		}
	}
}

// constant reads a number from a Go file, where its name may or may not be exported.
func constant(t *testing.T, file, name string) int {
	t.Helper()
	m := regexp.MustCompile(`(?mi)^\t` + name + ` += (\d+)$`).FindStringSubmatch(read(t, file))
	if m == nil {
		t.Fatalf("%s has no constant %s", file, name)
	}
	n, _ := strconv.Atoi(m[1]) // These are digits.
	return n
}
