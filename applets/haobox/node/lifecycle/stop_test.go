//go:build linux

package lifecycle

import (
	"errors"
	"fmt"
	"path"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform/platformtest"
)

// The cluster is not running, and nobody confirms. So a reboot that passes the check ends at its question.
func TestRebootNode_RecordOfOperations(t *testing.T) {
	t.Parallel()
	const (
		conf = `<cluster name="c" config_version="1">` +
			`<clusternodes><clusternode name="n1" nodeid="1"/></clusternodes></cluster>`
		keyChange = `[{"kind": "key", "cluster": "c", "state": "interrupted", "committed": true}]`
		// With a file below it, the record is a directory, which not even root can read.
		below          = api.OperationsFile + "/file"
		passes, remedy = "needs confirmation", "repair or remove " + api.OperationsFile
	)
	for _, tt := range []struct {
		name, file, text string
		force            bool
		want             string
	}{
		{"empty", api.OperationsFile, "[]", false, passes},
		{"unreadable", below, "", false, remedy},
		{"unreadable, by force", below, "", true, passes},
		{"damaged", api.OperationsFile, "[{", false, remedy},
		{"damaged, by force", api.OperationsFile, "[{", true, passes},
		{"a change of the key, by force", api.OperationsFile, keyChange, true, "may have different keys"},
	} {
		env := platformtest.NewEnv(t)
		env.Vars[localnode.NodeVariable], env.Vars[localnode.EngineVariable] = "n1", "local:"+platformtest.ShortDir(t)
		for file, text := range map[string]string{config.Path: conf, tt.file: tt.text} {
			err := errors.Join(env.FS.MkdirAll(path.Dir(file), 0o755), env.FS.WriteFile(file, []byte(text), 0o600))
			if err != nil {
				t.Fatal(err)
			}
		}
		h := Handlers{clusterops.Local{Node: &configapply.Node{Env: env.Env}}}
		in := NodeRequest{Node: "n1", Force: tt.force}
		_, err := RebootNode.Run(t.Context(), rpc.Table{RebootNode.Handle(h.RebootNode)}, in, rpc.Dialog{})
		if !strings.Contains(fmt.Sprint(err), tt.want) {
			t.Errorf("%s: got %v, want %q", tt.name, err, tt.want)
		}
	}
}
