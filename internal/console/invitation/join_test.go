package invitation

import (
	"errors"
	"io/fs"
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/secrets"
	"github.com/haobox/haobox/internal/console/ricci"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform/platformtest"
)

// TestWriteFiles: only the machine that was invited gets the files of a node.
func TestWriteFiles(t *testing.T) {
	t.Parallel()
	doc, err := xmldoc.Parse("",
		[]byte(`<cluster name="z" config_version="1"><clusternodes><clusternode name="cnode2" nodeid="2"/>`+
			`<clusternode name="cnode3" nodeid="3"/></clusternodes></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	env := platformtest.NewEnv(t) // of cnode2
	join := func(node string) error {
		return writeFiles(t.Context(), env.Env,
			ricci.Vars{ricci.String("node", node), ricci.XML("cluster.conf", doc.Root),
				ricci.String("secrets", `{"zvm":{"value":"hush","time":1}}`)})
	}
	if err := join("cnode3"); err == nil ||
		!strings.Contains(err.Error(), "node cnode3 was invited, and this machine, cnode2, is not that node") {
		t.Errorf("the wrong machine: %v", err)
	}
	if _, err := env.FS.Stat(config.Path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("cluster.conf on the wrong machine: %v", err)
	}
	if err := join("cnode2"); err != nil {
		t.Error(err)
	}
	if value, err := secrets.Read(env.FS, "zvm"); value != "hush" {
		t.Errorf("the secret is %q: %v", value, err)
	}
	if _, err := env.FS.Stat(config.Path); err != nil {
		t.Error(err)
	}
}
