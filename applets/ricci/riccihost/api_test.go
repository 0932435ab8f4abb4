//go:build linux

package riccihost

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
)

type keptLog struct{ strings.Builder }

func (l *keptLog) Infof(format string, args ...any) { fmt.Fprintf(l, format+"\n", args...) }
func (l *keptLog) Warnf(format string, args ...any) { l.Infof(format, args...) }

// Viewers read the worker's log. It names the target that the handler gets, and has nothing that they may not see.
func TestNodeAPI_Log(t *testing.T) {
	t.Parallel()
	for permission, why := range map[access.Permission]string{
		access.Configure: `"the check of db fails"`, access.Administer: "failed", access.Root: "failed",
	} {
		op := rpc.Operation[clusterops.SecretValue, bool]{Name: "change", Permission: permission}
		table := rpc.Table{op.Handle(func(_ context.Context, in clusterops.SecretValue) (bool, error) {
			return false, errors.New(api.WithAnswer("the check of "+in.Name+" fails", "hush"))
		})}
		var log keptLog
		r := rpc.Request{Operation: op.Name, Input: []byte(`{"name":"web","value":"hush","NAME":"db"}`)}
		_, _ = nodeAPI{table: table, log: &log}.Call(t.Context(), r, func(string) {})
		got := log.String()
		if !strings.Contains(got, `change "db": not done: `+why) || strings.Contains(got, "hush") {
			t.Errorf("with the permission %s, the log has:\n%s", permission, got)
		}
	}
}
