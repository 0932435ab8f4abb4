package clusterops

import (
	"github.com/haobox/haobox/conf/edit"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// CheckVoter checks that a quorum disk or a quorum device can be added. old and next are cluster.conf without and with
// it. what is "a quorum disk" or "a quorum device", for the error message.
//
// It checks only this node's cluster engine and the validity of next. The members cannot test the file yet, because
// the caller prepares the device only after this check.
func (l Local) CheckVoter(what string, old, next *xmldoc.Document) error {
	if err := localnode.StackOf(l.Env).CheckVoter(what); err != nil {
		return err
	}
	_, err := edit.Finish(old, next.Clone()) // Finish validates the file, but also raises its version.
	return err
}
