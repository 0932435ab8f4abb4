package phasim

import (
	"fmt"
	"strings"

	"github.com/haobox/haobox/internal/ksys"
)

// Holds reports whether an expression of "phasim assert" is true of w.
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
	case what == "up" && node != "":
		if yesOrNo {
			return n != nil && n.Up == (want == "yes"), nil
		}
	}
	return false, unknownExpression(expr)
}

func unknownExpression(expr string) error {
	return fmt.Errorf("expression %q: the forms are leader=NODE, group=NODE, vmr:NODE=STATE, up:NODE=yes", expr)
}
