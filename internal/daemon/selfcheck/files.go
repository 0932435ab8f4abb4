// This file reports on the files that haobox keeps the same on all nodes: secrets, files that fence agents need,
// corosync's key, and corosync.conf. It names those that a person has changed, and those that haobox has overwritten.
// The cluster "adopts" a change, which makes it the official version, if all members have the same one.

package selfcheck

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/platform/sizelimit"
)

// Edit is a file that a person has changed on a node, and that the cluster has not adopted.
type Edit struct {
	// ID identifies the file. Its Name is that of a secret, or the path of any other file.
	secrets.ID
	// Lacking are the members whose file is different. It is nil if all that have answered have the same change.
	Lacking []string
}

// FilesChanged returns one problem that lists all edits on a node, or nil if there are none. It gives only the remedy
// for the first edit.
func FilesChanged(node string, edits []Edit) []finding.Finding {
	texts, first := []string(nil), ""
	for _, e := range edits {
		text, remedy := e.describe(node)
		texts, first = append(texts, text), cmp.Or(first, remedy)
	}
	return oneProblem(statuspage.KindFileChanged, node, texts, first)
}

func (e Edit) describe(node string) (text, remedy string) {
	text = fmt.Sprintf("%s was changed on %s", cmp.Or(e.Path(), e.Name), node)
	if e.Lacking != nil {
		text += " and differs from the file on " + strings.Join(e.Lacking, ", ")
	}
	set := fmt.Sprintf(`run "haobox security secret set %s <%s" on %s`, e.Name, e.Path(), node)
	switch {
	case e.Name == corosyncconf.Path:
		return text + ", but the next start or change generates it again from cluster.conf",
			fmt.Sprintf(`make the change in cluster.conf instead, and run "cp %s %s" on %s`,
				corosyncconf.GeneratedPath, e.Name, node)
	case e.Kind == secrets.Secret:
		return text + ", but the cluster still uses the old value",
			set + " to test and use the new value, or remove the file to get the old one back"
	case e.Lacking == nil:
		return text + ", but too few nodes have answered to adopt it", set
	}
	return text, set + " to give its file to all nodes, or on " + e.Lacking[0] + " to keep that one"
}

// Restored is a file that haobox has overwritten on a node.
type Restored struct {
	// File is the path of the file, and Copy is where its previous content was saved.
	File, Copy string
	// Undone says that haobox has reverted a person's change.
	Undone bool
}

// FilesRestored returns one problem about the overwritten files of a node, or nil if there are none. all must have the
// undone changes first. If there is one, only those are listed. Otherwise the result is just a remark, with the level
// "good": nothing is wrong, and nobody's work is lost. The remedy is that for the first file.
func FilesRestored(node string, all []Restored) []finding.Finding {
	var texts []string
	for _, r := range all {
		switch {
		case r.Undone:
			texts = append(texts,
				fmt.Sprintf("a change of %s on %s was undone, and is kept in %s", r.File, node, r.Copy))
		case !all[0].Undone:
			texts = append(texts, fmt.Sprintf("%s on %s was replaced with the cluster's version", r.File, node))
		}
	}
	if texts == nil {
		return nil
	}
	remove := fmt.Sprintf(`run "rm %s" on %s`, all[0].Copy, node)
	remedy := remove + " to accept that"
	switch file := all[0].File; {
	case !all[0].Undone:
		remark := oneProblem(statuspage.KindFileRestored, node, texts,
			`"haobox config history" says why; to dismiss this, `+remove)
		remark[0].Level = finding.Good // texts is not empty, so there is exactly one.
		return remark
	case file == secrets.KeyPath:
		remedy = `run "haobox security key" to change the key on all nodes at once, or ` + remedy
	case file == corosyncconf.Path:
		remedy += ", and make the change in cluster.conf instead"
	case secrets.Change{Name: file}.ID().Kind == secrets.File: // It is a shared file, and not a named secret.
		remedy += fmt.Sprintf("; a new file must be complete, in the same format, and no larger than %v",
			sizelimit.Password)
	}
	return oneProblem(statuspage.KindFileRestored, node, texts, remedy)
}
