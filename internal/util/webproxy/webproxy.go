// Package webproxy is the only way to an HTTP proxy. Webhooks and single sign-on import it. Fencing, health checks and
// the calls between nodes must not: a proxy that is down would take them along.
package webproxy

import (
	"cmp"
	"net/http"
	"net/url"
	"os"
	"strings"
)

// None stands in the place of a proxy's URL for a direct connection.
const None = "none"

// For returns the URL of the proxy that https_proxy, http_proxy and no_proxy of this process name for a target, or "".
// It may have a password. The loopback interface never has a proxy.
func For(target *url.URL) string {
	proxy, _ := http.ProxyFromEnvironment(&http.Request{URL: target}) // It only fails in a CGI program.
	if proxy == nil {
		return ""
	}
	return proxy.String()
}

// Excludes reports whether the environment has a proxy for the scheme of a target, and no_proxy as the reason why the
// target does not get it.
func Excludes(target *url.URL) bool {
	isSet := func(name string) bool { return cmp.Or(os.Getenv(name), os.Getenv(strings.ToUpper(name))) != "" }
	return isSet(target.Scheme+"_proxy") && isSet("no_proxy") && For(target) == ""
}

// Use makes a transport send all requests through a proxy.
func Use(t *http.Transport, proxy *url.URL) { t.Proxy = http.ProxyURL(proxy) }

// FollowEnvironment makes a transport use the proxy that For returns.
func FollowEnvironment(t *http.Transport) { t.Proxy = http.ProxyFromEnvironment }

// Transport returns a transport with Go's default limits, which follows the environment.
func Transport() *http.Transport { return http.DefaultTransport.(*http.Transport).Clone() }
