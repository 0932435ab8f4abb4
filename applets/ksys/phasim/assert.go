package phasim

import (
	"fmt"
	"strings"

	"github.com/haobox/haobox/applets/ksys"
)

// Holds reports whether an expression of "phasim assert" is true of the simulated cluster w. The forms are:
//
//	leader=NODE      NODE is the group leader; in a split cluster, that of the first part
//	group=NODE       the resource group of KSYS is online on NODE
//	vmr:NODE=STATE   the KSYS daemon (IBM.VMR) on NODE is in STATE
//	up:NODE=yes|no   NODE is running, or is not
//
// An expression about an unknown node is false. Any other form is an error.
func Holds(w *World, expr string) (bool, error) {
	key, want, ok := strings.Cut(expr, "=")
	what, node, _ := strings.Cut(key, ":")
	n := w.Node(node)
	if !ok || want == "" {
		return false, unknownExpression(expr)
	}
	yesOrNo := want == "yes" || want == "no"
	switch {
	case what == "leader" && node == "":
		return len(w.Parts) > 0 && w.Parts[0].Leader == want, nil
	case what == "group" && node == "":
		return w.Placed(ksys.ResourceGroup, want) == "ONLINE", nil
	case what == "vmr" && node != "":
		return n != nil && n.VMR().State == want, nil
	case what == "up" && node != "" && yesOrNo:
		return n != nil && n.Up == (want == "yes"), nil
	}
	return false, unknownExpression(expr)
}

func unknownExpression(expr string) error {
	return fmt.Errorf("expression %q: the forms are leader=NODE, group=NODE, vmr:NODE=STATE, up:NODE=yes", expr)
}
