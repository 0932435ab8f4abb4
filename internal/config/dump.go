package config

import (
	"strconv"
	"strings"

	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Loaded returns the tree as the cluster manager has it after loading a file:
// with what it adds to <cman>, the node name of this host (if the file has one)
// and the id of the cluster.
func Loaded(doc *xmldoc.Document, hostname string) *xmldoc.Document {
	doc = doc.Clone()
	c := Decode(doc)
	cman := doc.Root.Ensure("cman")
	if nodename := c.LocalNode(hostname); nodename != "" {
		cman.SetAttr("nodename", nodename)
	}
	if !cman.Has("cluster_id") {
		cman.SetAttr("cluster_id", strconv.Itoa(c.Cman.ClusterID))
	}
	return doc
}

// LocalNode returns the name in the file that a machine of this host name has:
// exactly, without its domain, or by the short part of the names in the file;
// "" if there is none.
func (c *Config) LocalNode(hostname string) string {
	short, _, _ := strings.Cut(hostname, ".")
	for _, want := range []string{hostname, short} {
		if c.Node(want) != nil {
			return want
		}
	}
	for _, n := range c.Nodes {
		if s, _, _ := strings.Cut(n.Name, "."); s == short {
			return n.Name
		}
	}
	return ""
}

// Dump writes only elements and attributes, one element per line and indented with
// tabs, as ccs_config_dump(8) does.
func Dump(doc *xmldoc.Document) []byte { return xmldoc.Layout{Indent: "\t"}.Write(doc.Root) }
