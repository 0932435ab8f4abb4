package doctor

import (
	"context"
	"os"

	"github.com/haobox/haobox/internal/cluster/qnetd"
)

// qdevice tries the connection to corosync-qnetd, with this node's certificate. A failed connection is a finding, and
// the returned function records it in the facts. That function is nil if there is nothing to record. An error means
// that the check could not be made.
func (e examiner) qdevice(ctx context.Context, f *Facts) (answer, error) {
	if f.Conf == nil || f.Conf.Qdevice == nil {
		return nil, nil
	}
	if os.Geteuid() != 0 {
		return nil, errRoot
	}
	fault := qnetd.Check(ctx, e.env, f.Conf)
	if fault == nil {
		return nil, nil
	}
	return func(f *Facts) { f.QnetdFault = fault.Error() }, nil
}
