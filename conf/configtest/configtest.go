// Package configtest edits a cluster.conf as people might, by the bytes of a fuzz test. Most results are valid files.
package configtest

import (
	"strconv"
	"strings"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/edit"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// EditSize is the number of bytes that describe one edit.
const EditSize = 4

// The kinds of edits, which the first byte chooses.
const (
	SetAttribute = iota
	AddElement
	RemoveElement
	AddNode
	RemoveNode
	RenameNode
	ReaddressNode
	AddRing
	FitVotes
	kinds
)

// attributes are "PATH NAME VALUE...". PATH is below <cluster>. The value "-" removes the attribute.
var attributes = []string{
	"clusternodes/clusternode address 10.0.0.22 10.0.0.1 fd00::2 fe80::1%eth0 n2 -",
	"clusternodes/clusternode name x2 n1 N2 n2.example.org 10.0.0.22 -",
	"clusternodes/clusternode nodeid 1 4 17 65000 0 -",
	"clusternodes/clusternode votes 2 0 255 -",
	"clusternodes/clusternode capacity memory=4 -",
	"clusternodes/clusternode/altname name 10.1.0.22 n1 unknown -",
	"clusternodes/clusternode/altname port 5409 0 -",
	"clusternodes/clusternode/fence/method/device name d e -",
	"cman two_node 1 0 -", "cman expected_votes 1 3 5 0 -", "cman port 5415 1 -", "cman keyfile /key -",
	"totem token 3000 1 -", "totem rrp_mode active passive -", "totem secauth off on -",
	"quorumd votes 1 0 -", "quorumd tko 3 -", "qdevice algorithm lms ffsplit -",
	"fence_daemon post_join_delay 0 -1 -", "fencedevices/fencedevice agent fence_zvm fence_qdisk /bin/true -",
	"logging debug on -", "dlm protocol sctp -",
	"rm disabled 1 -", "rm central_processing 1 -", "rm status_poll_interval 1 0 -",
	"rm/service name a z a@n1 -", "rm/service autostart 0 -", "rm/service exclusive 1 -",
	"rm/service depend service:a service:b service:none -", "rm/service depend_mode soft ordered -",
	"rm/service require service:a !service:b #uname=n2 site=east -", "rm/service copies all 1 0 -",
	"rm/service domain d none -", "rm/service recovery relocate disable -", "rm/service uses memory=8 -",
	"rm/failoverdomains/failoverdomain restricted 1 -",
	"rm/failoverdomains/failoverdomain/failoverdomainnode name n1 n3 x2 -",
}

// elements are "PATH NAME KEY VALUE...": what can be added at a path.
var elements = []string{
	"rm service name new", "rm vm name guest autostart 0", "rm/service script name true file /bin/true",
	"rm/service script name missing file /missing", "rm/service promote service a",
	"rm/failoverdomains failoverdomain name e", "fencedevices fencedevice name e agent /bin/true",
	"clusternodes/clusternode altname name 10.1.0.9", "clusternodes/clusternode attribute name site value east",
	"clusternodes/clusternode/fence/method device name d", "/ quorumd label q", "/ qdevice host 10.0.0.9",
	"quorumd heuristic program true",
}

func pick[T any](list []T, b byte) (x T) {
	if len(list) == 0 {
		return x
	}
	return list[int(b)%len(list)]
}

// at returns one of the elements at a path. It adds a missing one directly below the root, and otherwise returns nil.
func at(doc *xmldoc.Document, path string, b byte) *xmldoc.Element {
	e := doc.Root
	for name := range strings.FieldsFuncSeq(path, func(r rune) bool { return r == '/' }) {
		if e == doc.Root {
			e = e.Ensure(name)
		} else if e != nil {
			e = pick(e.ChildrenNamed(name), b)
		}
	}
	return e
}

// Edit makes one edit for each EditSize bytes. It skips those that do not fit the file.
func Edit(doc *xmldoc.Document, data []byte) {
	for ; len(data) >= EditSize; data = data[EditSize:] {
		switch kind, what, where, value := data[0]%kinds, data[1], data[2], data[3]; kind {
		case SetAttribute:
			words := strings.Fields(pick(attributes, what))
			set(at(doc, words[0], where), words[1], pick(words[2:], value))
		case AddElement:
			words := strings.Fields(pick(elements, what))
			if e := at(doc, words[0], where); e != nil {
				e.Append(xmldoc.NewElement(words[1], words[2:]...))
			}
		case RemoveElement:
			if e := at(doc, strings.Fields(pick(attributes, what))[0], where); e != nil {
				e.Parent.Remove(e)
			}
		default:
			editNodes(doc, kind, where, strconv.Itoa(int(value)))
		}
	}
}

func set(e *xmldoc.Element, name, value string) {
	switch {
	case e == nil:
		return
	case value == "-":
		e.RemoveAttr(name)
	default:
		e.SetAttr(name, value)
	}
}

// editNodes makes the edits that touch several places. One that is refused changes nothing.
func editNodes(doc *xmldoc.Document, kind, where byte, number string) {
	nodes := config.Decode(doc).Nodes
	name := pick(nodes, where).Name
	switch kind {
	case AddNode:
		_, _ = edit.AddNode(doc, "n"+number)
	case RemoveNode:
		_ = edit.RemoveNode(doc, name)
	case RenameNode:
		_ = edit.SetIdentity(doc, name, edit.Identity{Name: "x" + number})
	case ReaddressNode:
		_ = edit.SetIdentity(doc, name, edit.Identity{Address: "10.0.0." + number})
	case AddRing:
		for i, n := range nodes {
			n.Elem.Append(xmldoc.NewElement("altname", "name", "10."+number+".1."+strconv.Itoa(i+1)))
		}
	case FitVotes:
		edit.FitVotes(doc)
	}
}
