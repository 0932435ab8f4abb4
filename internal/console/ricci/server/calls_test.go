package server

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/console/ricci"
	"github.com/haobox/haobox/internal/console/ricci/client"
	"github.com/haobox/haobox/platform/platformtest"
)

// keptLog keeps the lines of one goroutine.
type keptLog struct{ strings.Builder }

func (l *keptLog) Infof(format string, args ...any) { fmt.Fprintf(l, format+"\n", args...) }
func (l *keptLog) Warnf(format string, args ...any) { l.Infof(format, args...) }

// Viewers can read ricci's log and the errors of luci's tasks, so neither has what an application has answered.
func TestOffer_WithholdsAnswers(t *testing.T) {
	t.Parallel()
	var log keptLog
	w := newWorker(t, platformtest.NewEnv(t))
	w.Log = &log
	call := client.Call[struct{}, bool]{Name: "change", Describe: func(struct{}) string { return "" }}
	f := offerOwn(call, func(*Worker, context.Context, struct{}) (bool, error) {
		return false, errors.New(api.WithAnswer("the check fails", "private"))
	})
	result, err := f.run(w, t.Context(), ricci.Vars{ricci.String(client.Result, "{}")})
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{result.String(client.Result), log.String()} {
		if !strings.Contains(text, "the check fails") || strings.Contains(text, "private") {
			t.Errorf("got %q, want the failure without the answer", text)
		}
	}
}
