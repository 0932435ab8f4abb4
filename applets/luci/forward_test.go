//go:build linux

package luci

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
)

// The cluster has no nodes, so each request that is permitted fails in another way.
func TestForward_Permits(t *testing.T) {
	c := newConsole(t)
	must(c.register("c", nil)).setConfig(must(config.Parse("", []byte(`<cluster name="c" config_version="1"><rm>
<service name="web"/><service name="both"/><vm name="both"/><vm name="guest"/></rm></cluster>`))), "")
	for _, x := range []struct {
		may              access.Permission
		operation, input string
		permitted        bool
	}{
		{access.RunService("web"), "service.stop", `{"service":"web"}`, true},
		{access.RunService("web"), "service.stop", `{"service":"guest"}`, false},
		{access.RunService("vm:guest"), "service.stop", `{"service":"guest"}`, true},
		{access.RunService("vm:guest"), "service.stop", `{"service":"service:vm:guest"}`, false},
		{access.RunService("both"), "service.stop", `{"service":"both"}`, false},
		{access.RunService("vm:both"), "service.stop", `{"service":"both"}`, false},
		{access.ChangeNodes, "node.remove", `{"node":"n1"}`, true},
		{access.ChangeNodes, "node.remove", `{"node":"n1","force":true}`, false},
	} {
		p := c.tokenOf("ann", "", access.View, x.may)
		if got := p.call("POST c/"+x.operation, x.input); (got != http.StatusForbidden) != x.permitted {
			t.Errorf("with %s, %s %s gets %d", x.may, x.operation, x.input, got)
		}
	}
}

func TestForward_Switches(t *testing.T) {
	t.Parallel()
	in := &clusterops.Application{XML: hush, Overwrite: true, ChangeOptions: clusterops.ChangeOptions{Force: true}}
	if got := switchesOf(in); !slices.Equal(got, []string{"overwrite", "force"}) {
		t.Errorf("the audit log gets %q", got)
	}
}

// A form agrees only to the question that its page has shown.
func TestPress_Answers(t *testing.T) {
	t.Parallel()
	for _, x := range []struct {
		form, required string
		agrees         bool
	}{
		{"confirmed=1", "", true},
		{"confirmed=1", "n2", false},
		{"confirmed=1&asked=q&agreed=q", "", true},
		{"asked=q&agreed=q", "", false},
		{"confirmed=1&asked=q", "", false},
		{"confirmed=1&asked=old&agreed=old", "", false},
		{"confirmed=1&asked=q&word=n2", "n2", true},
		{"confirmed=1&asked=q&word=n1", "n2", false},
		{"confirmed=1&asked=old&word=n2", "n2", false},
		{"confirmed=1&word=n2" + strings.Repeat("&agreed=old", maxQuestions), "n2", false},
	} {
		r := &request{Request: &http.Request{PostForm: must(url.ParseQuery(x.form))}}
		a := r.formAnswers(x.required)
		if got := a.Yes || slices.Contains(a.Confirmed, "q") || a.ask(rpc.Question{ID: "q"}) == nil; got != x.agrees {
			t.Errorf("%.40s with the word %q agrees: %v", x.form, x.required, got)
		}
	}
}
