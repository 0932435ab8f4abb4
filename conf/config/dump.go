package config

import (
	"strconv"
	"strings"

	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Loaded returns a copy of doc as the cluster manager has it after loading the file. That adds two attributes to
// <cman>: nodename, if this host is one of the nodes, and cluster_id, unless the file sets it.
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

// LocalNode returns the name of the node that has this host name, or "". It tries the full host name, then the host
// name without its domain, and finally compares that with the nodes' names without their domains.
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
