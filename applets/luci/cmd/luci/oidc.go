//go:build linux

package luci

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"path/filepath"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/luci"
	"github.com/haobox/haobox/internal/util/webproxy"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/pemfile"
	"github.com/haobox/haobox/platform/sizelimit"
)

// provider returns the settings for logins through OpenID Connect. o maps the names of luci's command-line options to
// their values. The result is nil, without an error, if no --oidc option is given. The provider is not contacted.
func (o options) provider(env platform.Env) (*luci.OIDC, error) {
	isOIDC := func(name string) bool { return strings.HasPrefix(name, "oidc-") }
	if !slices.ContainsFunc(slices.Collect(maps.Keys(o)), isOIDC) {
		return nil, nil
	}
	complete := o["oidc-issuer"] != "" && o["oidc-client-id"] != "" && o["oidc-redirect-url"] != ""
	if !complete {
		return nil, errors.New("OpenID Connect needs --oidc-issuer, --oidc-client-id and --oidc-redirect-url")
	}
	if httpsHost(o["oidc-issuer"]) == "" {
		return nil, fmt.Errorf("--oidc-issuer is %q; use the provider's URL, with https://", o["oidc-issuer"])
	}
	redirectURL := o["oidc-redirect-url"]
	host := httpsHost(redirectURL)
	if host == "" || redirectURL != "https://"+host+luci.CallbackPath {
		return nil, fmt.Errorf("--oidc-redirect-url is %q; use https://HOST[:PORT]%s, "+
			"with the address that browsers use for luci", redirectURL, luci.CallbackPath)
	}
	secret, err := o.file(env, "oidc-secret-file")
	if err != nil {
		return nil, err
	}
	authorities, err := o.file(env, "oidc-ca")
	if err != nil {
		return nil, err
	}
	transport := webproxy.Transport()
	if o.has("oidc-ca") {
		roots, err := pemfile.Pool(authorities)
		if err != nil {
			return nil, fmt.Errorf("--oidc-ca: %s: %w", o["oidc-ca"], err)
		}
		transport.TLSClientConfig = &tls.Config{RootCAs: roots}
	}
	scopes := strings.Fields(strings.ReplaceAll(cmp.Or(o["oidc-scopes"], "profile"), ",", " "))
	scopes = slices.DeleteFunc(scopes, func(s string) bool { return s == "openid" }) // luci always asks for that one.
	return &luci.OIDC{
		Issuer: o["oidc-issuer"], ClientID: o["oidc-client-id"], Secret: strings.TrimSpace(platform.Text(secret)),
		RedirectURL: redirectURL, Scopes: scopes, Transport: transport,
		NameClaim:   cmp.Or(o["oidc-name-claim"], "preferred_username"),
		GroupsClaim: cmp.Or(o["oidc-groups-claim"], "groups"),
	}, nil
}

// httpsHost returns the host and port of an https URL, or "" for any other text.
func httpsHost(text string) string {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "https" {
		return ""
	}
	return u.Host
}

// file reads the file that an option names, if the option is given.
func (o options) file(env platform.Env, option string) (text []byte, err error) {
	if !o.has(option) {
		return nil, nil
	}
	name, err := filepath.Abs(o[option])
	if err == nil {
		text, err = platform.ReadFileAtMost(env.FS, name, sizelimit.Certificates)
	}
	if err != nil {
		return nil, fmt.Errorf("--%s: %w; the user luci must be able to read it", option, err)
	}
	return text, nil
}
