// This file lets agents read cluster.conf, for what their own parameters do not tell.

package agents

import (
	"path"
	"slices"
	"strings"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform/sizelimit"
)

// clusterFile returns the cluster.conf that the node is running with. It may be older than the file in /etc, but it
// has the addresses that are really configured.
func clusterFile(c *Call) string { return config.RunningFile(c.Env.Getenv, c.Exists) }

// ReadCluster parses the cluster.conf that the node is running with.
func ReadCluster(c *Call) (*xmldoc.Document, error) {
	file := clusterFile(c)
	text, err := ReadLimited(c, file, sizelimit.Config)
	if err != nil {
		return nil, err
	}
	return xmldoc.Parse(file, text)
}

// Subtree lists an element and all elements below it, in the order of the document.
func Subtree(e *xmldoc.Element) []*xmldoc.Element {
	out := []*xmldoc.Element{e}
	for _, child := range e.Elements() {
		out = append(out, Subtree(child)...)
	}
	return out
}

// unmountedPoint looks for a parameter of the resource that names a file on a file system of cluster.conf which is not
// mounted here. It returns that mount point, or "" if there is none or it cannot tell. The resource's own parameter
// "mountpoint" does not count, because an unmounted file system does not hide its own mount point.
func (c *Call) unmountedPoint() string {
	doc, err := ReadCluster(c)
	if err != nil {
		return ""
	}
	mounts, err := Mounts(c)
	if err != nil {
		return ""
	}
	for _, e := range Subtree(doc.Root) {
		point := strings.TrimSuffix(e.Get("mountpoint"), "/")
		if path.IsAbs(point) && MountAt(mounts, c.ResolveMountPoint(point, mounts)) == nil {
			for _, p := range c.Params {
				onIt := p.Value == point || strings.HasPrefix(p.Value, point+"/")
				if onIt && p.Name != "mountpoint" {
					return point
				}
			}
		}
	}
	return ""
}

// MayExist reports whether a file exists, or lies below a mount point in cluster.conf. That file system may be mounted
// on another node now, so a missing file proves nothing there.
func (c *Call) MayExist(file string) bool {
	if c.Exists(file) {
		return true
	}
	doc, err := ReadCluster(c)
	return err == nil && slices.ContainsFunc(Subtree(doc.Root), func(e *xmldoc.Element) bool {
		point := strings.TrimSuffix(e.Get("mountpoint"), "/")
		return point != "" && strings.HasPrefix(file+"/", point+"/")
	})
}
