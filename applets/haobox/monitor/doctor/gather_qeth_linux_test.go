package doctor

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/platform/platformtest"
)

// TestTakeover: lo, which every machine has, gets the files of a qeth card in layer 3 mode.
func TestTakeover(t *testing.T) {
	t.Parallel()
	env := platformtest.NewEnv(t)
	dir := filepath.Join(env.Root, "sys/class/net/lo/device/ipa_takeover")
	if err := errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(dir+"/enable", []byte("0\n"), 0o644),
		os.WriteFile(dir+"/invert4", []byte("0\n"), 0o644), os.WriteFile(dir+"/add4", nil, 0o644)); err != nil {
		t.Fatal(err)
	}
	doc, err := config.Parse("c", []byte(`<cluster name="c" config_version="1"><rm><service name="s">
		<ip address="192.0.2.9/24" prefer_interface="lo"/></service></rm></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	f := &Facts{Conf: config.Decode(doc)}
	set, err := examiner{env: env.Env}.takeover(t.Context(), f)
	if err != nil {
		t.Fatal(err)
	}
	set(f)
	if text := Text(Judge(f)); !strings.Contains(text, "192.0.2.9 cannot move here") {
		t.Errorf("doctor says:\n%s", text)
	}
}
