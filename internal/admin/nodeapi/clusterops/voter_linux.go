package clusterops

import (
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/config/edit"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// CheckVoter returns why the cluster would not take next, which adds what: "a quorum disk" or "a quorum device". It
// is for the time before the device is prepared, when the members cannot try the file yet.
func (l Local) CheckVoter(what string, old, next *xmldoc.Document) error {
	if err := localnode.StackOf(l.Env).CheckVoter(what); err != nil {
		return err
	}
	_, err := edit.Finish(old, next.Clone())
	return err
}
