package alerting

import (
	"testing"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/platform/platformtest"
)

// TestDefaultProxy changes the environment, so it is not parallel. Package http reads those variables only once.
func TestDefaultProxy(t *testing.T) {
	t.Setenv("HTTPS_PROXY", "http://worker:3128")
	t.Setenv("NO_PROXY", ".inside")
	doc, err := config.Parse("cluster.conf", []byte(`<cluster><logging><alert name="direct" direct="1"/>
		<alert name="old" proxy="http://old:3128"/><alert name="plain"/></logging></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	h := Handlers{Node: clusterops.Local{Node: &configapply.Node{Env: platformtest.NewEnv(t).Env}}}
	for _, c := range []struct{ name, url, ofShell, want string }{
		{"new", "https://hook.example/", "", "http://worker:3128"},
		{"new", "https://hook.example/", "http://shell:3128", "http://shell:3128"},
		{"new", "https://hook.inside/", "", "none"},
		{"new", "", "", ""},
		{"direct", "https://hook.example/", "http://shell:3128", "none"},
		{"old", "https://hook.example/", "http://shell:3128", "http://old:3128"},
		{"plain", "https://hook.example/", "http://shell:3128", ""},
	} {
		in := NewAlert{AlertSpec: AlertSpec{Name: c.name, URL: c.url}, DefaultProxy: c.ofShell}
		if got := h.defaultProxy(config.Decode(doc), in); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
