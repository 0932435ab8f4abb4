package config

import (
	"path"
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/sensitive"
	"github.com/haobox/haobox/platform/platformtest"
)

// TestSensitive: a secret is hidden by its name, and by the metadata of its agent.
func TestSensitive(t *testing.T) {
	files := platformtest.NewEnv(t).FS
	for file, name := range map[string]string{"/usr/lib/ocf/resource.d/site/vault": "unseal",
		"/usr/sbin/fence_site": "crn"} {
		_ = files.MkdirAll(path.Dir(file), 0o755)
		_ = files.WriteFile(file, []byte(`<parameter name="`+name+`" private="1"></parameter>`+
			`<parameter name="name" private="1"></parameter>`), 0o755)
	}
	sensitive.UseAgentsOf(files)
	defer sensitive.UseAgentsOf(nil)
	doc, err := Parse("", []byte(`<cluster name="c"><fencedevices><fencedevice name="shown" agent="fence_site"
crn="S3CRET1"/></fencedevices><rm><ocf name="shown" agent="site:vault" unseal="S3CRET2" param_unseal="S3CRET3"
port="shown"/><ocf agent="not:installed" erlang_cookie="S3CRET4" test_pass="S3CRET5" erlang_cookie_file="/shown"/>
</rm></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	text := WithoutSecrets(doc) + RedactorOf(doc).Text("S3CRET1 S3CRET2 S3CRET3 S3CRET4 S3CRET5") +
		RedactValue("", "unseal", "S3CRET6")
	if strings.Contains(text, "S3CRET") || strings.Count(text, "shown") != 4 {
		t.Errorf("got %s", text)
	}
}
