package sourcelint

import (
	"go/ast"
	"go/token"
	"go/types"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
)

// followsProxy matches the names of package http that use the proxy of the environment, or set one.
var followsProxy = regexp.MustCompile(
	`^http\.(DefaultClient|DefaultTransport|Get|Head|Post|PostForm|ProxyFromEnvironment|ProxyURL)$`)

// environmentFault finds source that takes the umask, the accounts or a proxy from anywhere but their one place.
func environmentFault(file string, n ast.Node) string {
	pkg, text := filepath.Dir(file), ""
	switch n := n.(type) {
	case *ast.SelectorExpr:
		text = types.ExprString(n)
	case *ast.BasicLit:
		text = n.Value
	case *ast.CompositeLit:
		text = literalProxy(n)
	}
	switch {
	case (text == "syscall.Umask" || text == "unix.Umask") && file != "platform/proc/settle.go":
		return "the umask is set once: name the mode of the file instead"
	case text == `"getent"` && pkg != "platform/nss" && file != "platform/host/lookup.go":
		return "ask platform/nss or host.Addresses"
	case followsProxy.MatchString(text) && pkg != "internal/util/webproxy":
		return "this may use a proxy: make an http.Transport without one, or ask webproxy"
	}
	return ""
}

// literalProxy returns the name that a literal amounts to, if it has a proxy: a client without a transport does.
func literalProxy(n *ast.CompositeLit) string {
	has := func(field string) bool {
		return slices.ContainsFunc(n.Elts, func(e ast.Expr) bool {
			pair, ok := e.(*ast.KeyValueExpr)
			return ok && types.ExprString(pair.Key) == field
		})
	}
	switch kind := types.ExprString(n.Type); {
	case kind == "http.Client" && !has("Transport"):
		return "http.DefaultClient"
	case kind == "http.Transport" && has("Proxy"):
		return "http.ProxyURL"
	}
	return ""
}

func TestDeps_Environment(t *testing.T) {
	t.Parallel()
	for body, want := range map[string]int{
		`syscall.Umask(0)`: 1, `run("getent", "passwd")`: 1, `http.Get(u)`: 1, `_ = http.DefaultTransport`: 1,
		`_ = http.Client{Timeout: 1}`: 1, `_ = &http.Transport{Proxy: f}`: 1, `t.Proxy = http.ProxyFromEnvironment`: 1,
		`_ = http.Client{Transport: &http.Transport{}}`: 0, `_ = []T{{1}}`: 0,
	} {
		source := "package p; func f() {" + body + "}"
		faults, err := sourceFaults(token.NewFileSet(), "applets/feature/hmc/a.go", source)
		if err != nil || len(faults) != want {
			t.Errorf("%s: %q, %v; want %d faults", body, faults, err, want)
		}
	}
}
