//go:build !system

package platformtest

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/haobox/haobox/platform/host"
)

// A developer's machine may be a node, or root may have tried an agent there. So a test program and its children get
// cluster files of their own, beside the program, where "go test" removes them. System tests are left out: they use
// the real folders, in namespaces.
func init() {
	program, err := os.Executable()
	if testing.Testing() && err == nil && os.Getenv(host.ClusterVariable) == "" {
		os.Setenv(host.ClusterVariable, filepath.Join(filepath.Dir(program), "cluster"))
	}
}
