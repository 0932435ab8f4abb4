package client

import (
	"errors"

	"github.com/haobox/haobox/internal/config/confchange"
	"github.com/haobox/haobox/internal/console/ricci"
)

const (
	// CheckConf is the function of Module that answers with a confchange.Plan.
	CheckConf = "check_conf"
	// Everywhere is true in the answer to set_cluster_version if all members have activated the file.
	Everywhere = "everywhere"
)

// plan reads the answer to CheckConf. The plan is empty if no cluster runs on the node, or
// if it has the ricci of RHEL 6.
func (b budget) plan(batch *ricci.Batch) (p confchange.Plan, err error) {
	vars, err := results(batch)
	if errors.Is(err, ErrUnsupported) {
		return p, nil
	}
	if err == nil {
		err = b.decode(vars, &p)
	}
	return p, err
}
