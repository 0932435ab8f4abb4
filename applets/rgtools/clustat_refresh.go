//go:build linux

package rgtools

import (
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/util/exit"
)

// refresh is -i.
func (t *clustatCmd) refresh() error {
	var once error
	err := cmdline.Redraw(t.ctx, t.env, t.interval, func() func() string {
		st, fault := t.status()
		answersOnce := t.printLocalID || t.checkQuorum
		if fault == nil && answersOnce {
			once = t.printOnce(st, t.env.Stdout)
			return nil
		}
		return func() string {
			if fault != nil {
				return fault.Error() + "\n"
			}
			text, _ := t.render(st)
			if st.Error != "" && t.view.Member == "" {
				text += st.Error + "\n"
			}
			return text
		}
	})
	if err != nil {
		return exit.Errorf(clustatExitError, "clustat: %v", err)
	}
	return once
}
