//go:build linux

package rgtools

import (
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/exit"
)

// refresh implements "clustat -i", which shows the status again at each interval until it is interrupted. With -I or
// -Q, it only repeats until it gets a status, and then answers once.
func (t *clustatCmd) refresh() error {
	answersOnce := t.printLocalID || t.checkQuorum
	var answerErr error // It carries the exit status of -I or -Q.
	// Redraw calls poll at each interval, and stops if that returns nil. It calls the result of poll to draw, and
	// again when the terminal changes its size.
	poll := func() (draw func() string) {
		st, statusErr := t.status()
		if statusErr == nil && answersOnce {
			answerErr = t.printOnce(st, t.env.Stdout)
			return nil
		}
		return func() string { return t.refreshText(st, statusErr) }
	}
	if err := cmdline.Redraw(t.ctx, t.env, t.interval, poll); err != nil {
		return exit.Errorf(clustatExitError, "clustat: %v", err)
	}
	return answerErr
}

// refreshText returns one screen of refresh: the status, or why there is none.
func (t *clustatCmd) refreshText(st *api.Status, statusErr error) string {
	if statusErr != nil {
		return statusErr.Error() + "\n"
	}
	text, _ := t.render(st) // The second result is an exit status, which a repeated display does not have.
	// st.Error says why the services are missing. The view of a single member shows none.
	if st.Error != "" && t.view.Member == "" {
		text += st.Error + "\n"
	}
	return text
}
