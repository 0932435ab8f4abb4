package luci

import (
	"github.com/haobox/haobox/internal/config/confchange"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// line is a line of cluster.conf as pages show it.
type line = confchange.Line

// difference returns the changed lines with a few around them.
func difference(old, now *xmldoc.Document) []line { return confchange.Diff(old, now) }
