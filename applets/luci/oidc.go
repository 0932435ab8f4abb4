// This file logs users in through a provider of OpenID Connect, by the authorization code flow with PKCE:
//  1. beginOIDC puts a random state, nonce and verifier into an encrypted (sealed) cookie, and redirects the browser
//     to the provider.
//  2. The provider sends the browser back to finishOIDC, which compares the state with the cookie.
//  3. redeemCode exchanges the code for an ID token, checks it, and finds the user by issuer and subject.
//  4. If there is a refresh token, luci keeps asking whether the account is valid. If not, the login ends when the ID
//     token expires.
//
// A stranger is a client that has not logged in.

package luci

import (
	"cmp"
	"context"
	"crypto/fips140"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"github.com/haobox/haobox/platform/sizelimit"
)

// OIDC describes a provider of OpenID Connect, and how luci is registered there.
type OIDC struct {
	// Issuer is the provider's URL, exactly as its tokens have it.
	Issuer string
	// ClientID and Secret are what luci shows to the provider. A public client has no Secret.
	ClientID, Secret string
	// RedirectURL is CallbackPath as browsers reach it.
	RedirectURL string
	// Scopes are asked for beside "openid".
	Scopes []string
	// NameClaim and GroupsClaim name claims. A dot leads into an object.
	NameClaim, GroupsClaim string
	// Transport reaches the provider.
	Transport http.RoundTripper
}

const (
	oidcPath = "/login/oidc"
	// CallbackPath is where the provider sends the browser back to.
	CallbackPath = oidcPath + "/callback"
	flowCookie   = cookieName + "-oidc"
)

// These limits for OpenID Connect are our choice.
const (
	// flowLimit is the time that a person has at the provider.
	flowLimit = 10 * time.Minute
	// providerLimit bounds a request to the provider, and maxProviderAnswer its answer, in bytes.
	providerLimit = 10 * time.Second
	// providerPause is the time between two searches for a provider that is down, and between two warnings.
	providerPause = 10 * time.Second
	// maxExchanges bounds the requests to the provider that strangers can cause at a time.
	maxExchanges = 4
	// maxNext bounds flow.Next. It keeps the cookie below the 4,096 bytes that browsers store (RFC 6265).
	maxNext = 400
)

// relyingParty is luci's side of OpenID Connect.
type relyingParty struct {
	exchanges slots
	// discovering is held during the discovery, and guards the three fields below it.
	discovering  sync.Mutex
	found        *provider
	discoveryErr error
	triedAt      time.Time

	mu       sync.Mutex
	warnedAt time.Time
	// usedNonces has the nonces of recent logins, with their times.
	usedNonces map[string]time.Time
}

// provider is what the discovery has found.
type provider struct {
	*oidc.Provider
	options  *OIDC
	client   *http.Client
	config   *oauth2.Config
	verifier *oidc.IDTokenVerifier
}

// httpsOnly is a transport that uses only HTTPS, and takes only small answers.
type httpsOnly struct{ http.RoundTripper }

func (g httpsOnly) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.URL.Scheme != "https" {
		return nil, errors.New("luci talks to a provider only by HTTPS")
	}
	res, err := g.RoundTripper.RoundTrip(req)
	if err == nil {
		res.Body = sizelimit.ProviderReply.Body(res.Body)
	}
	return res, err
}

// provider returns the result of the discovery. That runs at the first login, so a provider that is down does not keep
// luci from starting. A failure is remembered for providerPause.
func (s *accountStore) provider() (*provider, error) {
	rp, o := &s.relying, s.OIDC
	rp.discovering.Lock()
	defer rp.discovering.Unlock()
	failedJustNow := rp.discoveryErr != nil && s.now().Sub(rp.triedAt) < providerPause
	if rp.found != nil || failedJustNow {
		return rp.found, rp.discoveryErr
	}
	client := &http.Client{Transport: httpsOnly{o.Transport}, Timeout: providerLimit,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	found, err := oidc.NewProvider(oidc.ClientContext(s.ctx, client), o.Issuer)
	if err == nil && !strings.HasPrefix(found.Endpoint().AuthURL, "https://") {
		err = errors.New("its login page does not use HTTPS")
	}
	rp.discoveryErr, rp.triedAt = err, s.now()
	if err == nil {
		rp.found = &provider{
			Provider: found, options: o, client: client,
			config: &oauth2.Config{ClientID: o.ClientID, ClientSecret: o.Secret, Endpoint: found.Endpoint(),
				RedirectURL: o.RedirectURL, Scopes: append([]string{oidc.ScopeOpenID}, o.Scopes...)},
			verifier: found.Verifier(&oidc.Config{ClientID: o.ClientID, Now: s.now}),
		}
	}
	return rp.found, err
}

// flow is a login that has begun. The browser carries it in a sealed cookie, so luci keeps nothing for strangers.
type flow struct {
	State    string    `json:"state"`
	Nonce    string    `json:"nonce"`
	Verifier string    `json:"verifier"`
	Next     string    `json:"next"` // the page to open after the login
	Began    time.Time `json:"began"`
}

// setFlow sets a cookie that is not strict, because the browser comes back from another site.
func (r signIn) setFlow(value string, maxAge int) {
	r.setCookie(flowCookie, value, maxAge, http.SameSiteLaxMode)
}

// oidcLink returns the address that begins a login, or "" without a provider. It has the host of RedirectURL, because
// the cookie must be set for the host to which the browser returns. It is a link and not a form, because the pages'
// Content-Security-Policy lets no form lead to another site.
func (s *accountStore) oidcLink(next string) string {
	if s.OIDC == nil {
		return ""
	}
	return address(strings.TrimSuffix(s.OIDC.RedirectURL, CallbackPath)+oidcPath, "next", next)
}

const (
	errNoOIDC   = refusal("luci is not set up for OpenID Connect")
	errNoFlow   = refusal("this login did not begin in this browser, or took too long; try again")
	errProvider = refusal("the login with OpenID Connect did not work; see luci's log for the reason")
)

func (r signIn) beginOIDC() error {
	if r.s.OIDC == nil {
		return r.showLogin(loginView{Error: sentence(errNoOIDC)})
	}
	f := flow{
		State: rand.Text(), Nonce: rand.Text(), Verifier: oauth2.GenerateVerifier(),
		Next: localPath(r.FormValue("next")), Began: r.s.now(),
	}
	if len(f.Next) > maxNext {
		f.Next = "/"
	}
	p, err := r.s.provider()
	if err != nil {
		return r.refuseOIDC(f, err)
	}
	r.setFlow(r.s.seal("oidc", string(must(json.Marshal(f)))), int(flowLimit.Seconds()))
	return r.redirect(p.config.AuthCodeURL(f.State, oidc.Nonce(f.Nonce), oauth2.S256ChallengeOption(f.Verifier)))
}

// refuseOIDC shows the login page. Anybody can cause a refusal, so luci logs at most one in each
// providerPause. The audit log folds them.
func (r signIn) refuseOIDC(f flow, why error) error {
	shown := errProvider
	// Show the reason only if it is one of luci's own refusals. Any other error leaves shown as it is.
	errors.As(why, &shown)
	if shown != errNoFlow {
		rp := &r.s.relying
		rp.mu.Lock()
		if r.s.now().Sub(rp.warnedAt) >= providerPause {
			rp.warnedAt = r.s.now()
			r.s.Env.Log.Warn(fmt.Sprintf("log in from %s with %s: %.500q", r.RemoteAddr, r.s.OIDC.Issuer, why))
		}
		rp.mu.Unlock()
	}
	r.status, r.action, r.failure = http.StatusUnauthorized, "Log in with OpenID Connect", why
	return r.showLogin(loginView{Next: localPath(f.Next), Error: sentence(shown)})
}

func (r signIn) finishOIDC() error {
	if r.s.OIDC == nil {
		return r.beginOIDC() // It shows errNoOIDC.
	}
	var f flow
	if c, err := r.Cookie(flowCookie); err == nil {
		text, _ := r.s.unseal("oidc", c.Value)
		_ = json.Unmarshal([]byte(text), &f) // After a failure f has no state, and is refused.
	}
	// Without this check, another site could log the browser in with an attacker's account.
	begunHere := f.State != "" && subtle.ConstantTimeCompare([]byte(f.State), []byte(r.FormValue("state"))) == 1
	if !begunHere || r.s.now().Sub(f.Began) > flowLimit {
		return r.refuseOIDC(f, errNoFlow)
	}
	r.setFlow("", deleteCookie)
	u, err := r.redeemCode(f)
	if err != nil {
		return r.refuseOIDC(f, err)
	}
	r.action = "Log in with OpenID Connect as " + u.Subject
	r.beginLogin(u)
	// Do not redirect. The browser would count that as a request from the provider's site, and would not send the new
	// login cookie, which is SameSite=Strict. f.Next can be parsed, because localPath has checked it.
	r.w.Header().Set("Refresh", "0; url="+must(url.Parse(f.Next)).String())
	return r.show(&page{Title: "Welcome", Buttons: []button{{Label: "Continue", Style: "primary", Href: f.Next}}})
}

// redeemCode turns the provider's answer into a user who may log in.
func (r signIn) redeemCode(f flow) (*user, error) {
	s := r.s
	if r.Form.Has("error") {
		return nil, fmt.Errorf("the provider says %s %s", r.FormValue("error"), r.FormValue("error_description"))
	}
	if r.Form.Has("iss") && r.FormValue("iss") != s.OIDC.Issuer { // RFC 9207
		return nil, errors.New("the answer is from another provider")
	}
	p, err := s.provider()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(oidc.ClientContext(r.Context(), p.client), recheckLimit)
	defer cancel()
	if err := s.relying.exchanges.take(ctx); err != nil {
		return nil, fmt.Errorf("wait for other logins: %w", err)
	}
	defer s.relying.exchanges.release()
	token, err := p.config.Exchange(ctx, r.FormValue("code"), oauth2.VerifierOption(f.Verifier))
	if err != nil {
		return nil, fmt.Errorf("get a token: %w", withoutBody(err))
	}
	id, err := p.idToken(ctx, token)
	if err != nil {
		return nil, err
	}
	if id == nil || id.Nonce != f.Nonce {
		return nil, errors.New("the provider has sent no ID token for this login")
	}
	// A person whose groups are unknown may still have permissions of their own.
	name, account, groupsErr := p.describe(ctx, id.Subject, id, token)
	withoutGroups := errors.Is(groupsErr, errGroupsLeftOut)
	if groupsErr != nil && !withoutGroups {
		return nil, groupsErr
	}
	o := &origin{by: byOIDC, groupKind: oidcGroup, account: account, validUntil: id.Expiry}
	if token.RefreshToken != "" {
		o.validUntil, o.renew = time.Time{}, p.renewal(id.Subject, token.RefreshToken, withoutGroups)
	}
	u, err := s.subjectsUser(s.OIDC.Issuer+" "+id.Subject, cmp.Or(name, id.Subject))
	if err != nil {
		return nil, err
	}
	r.claimed = u.Name
	switch err := s.admit(u, o); {
	case errors.Is(err, errNoPermission) && withoutGroups:
		return nil, fmt.Errorf("%s: %w", u.Name, groupsErr)
	case err != nil:
		return nil, fmt.Errorf("%s with the groups %v: %w", u.Name, account.Groups, err)
	}
	s.warn("get the groups of "+u.Name+", who logs in without them", groupsErr)
	firstUse := s.useNonce(f.Nonce)
	if !firstUse {
		return nil, errNoFlow
	}
	return u, s.addMember(u)
}

// withoutBody shortens a refusal of the provider, which may repeat what luci has sent.
func withoutBody(err error) error {
	if no, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		return fmt.Errorf("the provider says %s %s", no.Response.Status, no.ErrorCode)
	}
	return err
}

// useNonce reports whether a nonce is used for the first time. A provider should take a code only once, but need not
// be relied on.
func (s *accountStore) useNonce(nonce string) bool {
	rp := &s.relying
	rp.mu.Lock()
	defer rp.mu.Unlock()
	maps.DeleteFunc(rp.usedNonces, func(_ string, at time.Time) bool { return s.now().Sub(at) > flowLimit })
	_, again := rp.usedNonces[nonce]
	rp.usedNonces[nonce] = s.now()
	return !again
}

// withProviderKeys makes a call that may fetch the provider's keys. The library takes the SHA-1 of each certificate
// among them, which would end the process in FIPS 140-only mode. No signature with SHA-1 is accepted.
func withProviderKeys[T any](call func() (T, error)) (result T, err error) {
	fips140.WithoutEnforcement(func() { result, err = call() })
	return result, err
}

// idToken checks the ID token that came with a token. It returns nil if there is none.
func (p *provider) idToken(ctx context.Context, token *oauth2.Token) (*oidc.IDToken, error) {
	raw, _ := token.Extra("id_token").(string)
	if raw == "" {
		return nil, nil
	}
	id, err := withProviderKeys(func() (*oidc.IDToken, error) { return p.verifier.Verify(ctx, raw) })
	if err != nil {
		return nil, fmt.Errorf("check the ID token: %w", err)
	}
	var c struct{ Azp string }
	hasSubject := id.Claims(&c) == nil && id.Subject != ""
	// The claim azp names the client. A token for a single audience may leave it out.
	needsAzp := c.Azp != "" || len(id.Audience) > 1
	forOtherClient := needsAzp && c.Azp != p.options.ClientID
	if !hasSubject || forOtherClient {
		return nil, errors.New("the ID token has no subject, or was issued for another client")
	}
	return id, nil
}

// describe reads a person's name and groups from the ID token, if there is one, or else from the provider's user info.
// With errGroupsLeftOut, it still returns the name, and an account without groups.
func (p *provider) describe(
	ctx context.Context, subject string, id *oidc.IDToken, token *oauth2.Token,
) (string, Account, error) {
	all := claims{}
	if id != nil {
		_ = id.Claims(&all) // Verify has read them.
	}
	if all.get(p.options.GroupsClaim) == nil && p.UserInfoEndpoint() != "" {
		info, err := withProviderKeys(func() (*oidc.UserInfo, error) {
			return p.UserInfo(ctx, oauth2.StaticTokenSource(token))
		})
		if err == nil {
			err = info.Claims(&all)
		}
		if err != nil {
			return "", Account{}, fmt.Errorf("get the user info: %.200s", err.Error())
		}
		if info.Subject != subject {
			return "", Account{}, errors.New("the user info is about somebody else")
		}
	}
	groups := all.get(p.options.GroupsClaim)
	// An e-mail address may serve as a group, but an unverified one could be anybody's.
	if p.options.GroupsClaim == "email" && all["email_verified"] != true {
		groups = nil
	}
	var err error
	if endpoint, leftOut := all.groupSource(p.options.GroupsClaim); leftOut && groups == nil {
		groups, err = p.fetchGroups(ctx, endpoint, token)
	}
	slices.Sort(groups)
	name := cmp.Or(all.get(p.options.NameClaim)...) // If the claim is a list, this is its first name.
	return name, Account{Open: true, Groups: slices.Compact(groups)}, err
}

type claims map[string]any

// get returns a claim that is a text or a list of texts. It returns nil for a missing claim, but not for an empty
// list. If no claim has the whole name, a dot in it leads into a nested object.
func (c claims) get(name string) (texts []string) {
	switch value := c[name].(type) {
	case string:
		return []string{value}
	case []any:
		texts = []string{}
		for _, v := range value {
			if text, ok := v.(string); ok {
				texts = append(texts, text)
			}
		}
	case nil:
		first, rest, _ := strings.Cut(name, ".")
		if inner, ok := c[first].(map[string]any); ok {
			return claims(inner).get(rest)
		}
	}
	return texts
}

// renewal returns a function that asks with a refresh token whether the provider still knows a person. If it does
// not, the function returns a zero Account, which is not Open and so ends the login. An error means that it could not
// find out. withoutGroups says that the login has begun without knowing the groups, and so does not depend on them.
func (p *provider) renewal(subject, refresh string, withoutGroups bool) func(context.Context) (Account, error) {
	var mu sync.Mutex // A refresh token may be good only once.
	return func(ctx context.Context) (Account, error) {
		mu.Lock()
		defer mu.Unlock()
		ctx = oidc.ClientContext(ctx, p.client)
		token, err := p.config.TokenSource(ctx, &oauth2.Token{RefreshToken: refresh}).Token()
		if no, ok := errors.AsType[*oauth2.RetrieveError](err); ok && refuses(no) {
			return Account{}, nil
		} else if err != nil {
			return Account{}, fmt.Errorf("refresh the token: %w", withoutBody(err))
		}
		refresh = cmp.Or(token.RefreshToken, refresh)
		id, err := p.idToken(ctx, token)
		if err != nil {
			return Account{}, err
		}
		if id != nil && id.Subject != subject {
			return Account{}, nil // The token is for somebody else, so the login ends.
		}
		_, account, err := p.describe(ctx, subject, id, token)
		if withoutGroups && errors.Is(err, errGroupsLeftOut) {
			return account, nil
		}
		return account, err
	}
}

// refuses reports whether the provider has rejected the request (RFC 6749, section 5.2), as opposed to having failed.
func refuses(no *oauth2.RetrieveError) bool {
	if no.ErrorCode == "temporarily_unavailable" || no.ErrorCode == "server_error" {
		return false
	}
	return no.ErrorCode == "invalid_grant" ||
		slices.Contains([]int{http.StatusBadRequest, http.StatusUnauthorized, http.StatusForbidden},
			no.Response.StatusCode)
}

// subjectsUser returns the user with this issuer and subject, or a new one. The name is only a label.
// It is chosen once, and is never that of another user.
func (s *accountStore) subjectsUser(subject, name string) (*user, error) {
	taken := s.stored("users")
	for _, other := range taken {
		if !strings.HasPrefix(other, oidcUser) {
			continue
		}
		// A damaged record fails the login: it may be this person's, and may say that the user is locked.
		if u, err := s.user(other); err != nil || u.Subject == subject {
			return u, err
		}
	}
	name = oidcUser + strings.Map(func(r rune) rune {
		if checkName("user", "x"+string(r)) != nil { // The "x" avoids the stricter rule for a first character.
			return '_'
		}
		return r
	}, fmt.Sprintf("%.64s", name))
	if slices.Contains(taken, name) {
		name += fmt.Sprintf("-%.8x", sha256.Sum256([]byte(subject)))
	}
	// A Member was not added by an administrator, and gets in only with a permission, such as that of a group.
	return &user{Name: name, Subject: subject, Member: true}, nil
}
