package clusterops

import (
	"fmt"

	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/config/corosyncconf"
	"github.com/haobox/haobox/internal/config/edit"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// CheckVoter returns why the cluster would not take next, which adds what: "a quorum disk" or "a quorum device". It
// is for the time before the device is prepared, when the members cannot try the file yet.
func (l Local) CheckVoter(what string, old, next *xmldoc.Document) error {
	switch {
	case !localnode.OnCorosync(l.Env):
		return fmt.Errorf("%s needs corosync, and this cluster runs on the embedded engine", what)
	case localnode.KeepsCorosyncConf(l.Env):
		return fmt.Errorf("%s is maintained by hand: remove %s on all nodes to let haobox manage it",
			corosyncconf.Path, corosyncconf.KeepPath)
	}
	_, err := edit.Finish(old, next.Clone())
	return err
}
