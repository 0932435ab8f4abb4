// This file completes an edit that ccs_tool(8) has made to cluster.conf: it checks the result, and saves it.

package edit

import (
	"fmt"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
)

// Result is what a person should know about an edit that was accepted.
type Result struct {
	// VotesNote says what the new number of nodes means for quorum. It is "" if there is nothing to say.
	VotesNote string
	// Unresolved is a contradiction that a later edit has to repair, or nil.
	Unresolved *config.Issue
}

// Finish completes an edit. old is the document before it, and doc the one after it. Finish adjusts the votes of doc,
// increments its version, and looks at the issues that the edit has added. Those that old already had do not count.
//
// A new fault, such as a breach of the grammar, is always refused. A new contradiction between elements is refused
// only if old was valid, because the repair of an invalid file may take several edits.
func Finish(old, doc *xmldoc.Document) (Result, error) {
	note := adjustVotes(old, doc)
	config.Bump(doc)
	// The document is read again, so that each issue has its place in the new file.
	again, err := config.Parse(doc.Name, doc.Bytes())
	if err != nil {
		return Result{}, fmt.Errorf("the changed file cannot be read: %w", err)
	}
	issues := NewIssues(old, again, config.Options{})
	fault, contradiction := issues.Fault, issues.Open
	onlyContradicts := fault == nil && contradiction != nil
	if onlyContradicts && config.Validate(old, config.Options{}).Valid() {
		fault = contradiction
	}
	if fault != nil {
		return Result{}, fmt.Errorf("nothing was changed, because the file would be invalid: %v", fault)
	}
	return Result{VotesNote: note, Unresolved: contradiction}, nil
}

// adjustVotes removes two_node when an edit leaves another number of nodes, because no command
// of ccs_tool can. It returns what the user must know about the votes, or "".
func adjustVotes(old, doc *xmldoc.Document) string {
	conf := config.Decode(doc)
	nodes := len(conf.Nodes)
	switch {
	case nodes == len(config.Decode(old).Nodes):
		return ""
	case nodes != 2 && RepairTwoNode(doc): // This changes doc, and reports whether it has.
		return "two_node and expected_votes were removed, because the cluster no longer has two nodes"
	case !conf.Cman.TwoNode && VotesFor(conf).TwoNode:
		return "with two nodes, one alone has no quorum; unless you are adding a third, " +
			`run "ccs --setcman two_node=1 expected_votes=1"`
	}
	return ""
}

// Save writes a document to a file, and keeps what was there in FILE.old.
func Save(files platform.FS, file string, doc *xmldoc.Document) error {
	target := config.Target(files, file) // It follows symlinks.
	info, err := files.Stat(target)
	if err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf("write the configuration: %s is not a file; use -o - for standard output", file)
	}
	if err == nil {
		old, err := files.ReadFile(target)
		if err == nil {
			err = files.WriteFile(file+".old", old, info.Mode().Perm())
		}
		if err != nil {
			return fmt.Errorf("back up the previous file: %w", err)
		}
	}
	err = config.Write(files, file, doc.Bytes())
	if err != nil {
		return fmt.Errorf("write the configuration: %w", err)
	}
	return nil
}
