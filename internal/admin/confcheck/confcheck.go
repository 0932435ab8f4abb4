// Package confcheck checks a cluster.conf against the cluster that runs on this node, and against
// this machine, before a tool writes or activates it. Package confchange decides.
package confcheck

import (
	"context"
	"fmt"
	"os"
	"path"

	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
)

// BeforeWrite returns why doc must not be written to a file, or nil. Only this node's cluster.conf is checked.
func BeforeWrite(ctx context.Context, env platform.Env, file string, doc *xmldoc.Document) error {
	if own := config.File(env.Getenv); path.Clean(file) != own && !sameFile(env.FS, file, own) {
		return nil
	}
	p, err := Plan(ctx, env, doc)
	if err == nil {
		err = p.Err()
	}
	if err != nil {
		return fmt.Errorf("nothing was changed, because the running cluster cannot take it: %w", err)
	}
	return nil
}

func sameFile(fsys platform.FS, a, b string) bool {
	x, noA := fsys.Stat(a)
	y, noB := fsys.Stat(b)
	return noA == nil && noB == nil && os.SameFile(x, y)
}
