// Package remote is the client of "haobox --server". It reaches a cluster through the API of luci, the web console. It
// does not have to run on a node, and builds on all systems.
package remote

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/luci/webapi"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/internal/util/webproxy"
	"github.com/haobox/haobox/platform/pemfile"
	"github.com/haobox/haobox/platform/sizelimit"
)

// These limits are our choice.
const (
	// connectLimit bounds the connection, and again the handshake.
	connectLimit = 15 * time.Second
	// getLimit bounds a GET. It outlasts the five minutes after which luci gives up on an action.
	getLimit = 7 * time.Minute

	defaultPort = "8084"
)

// Options say where luci is, how to know it, and who asks.
type Options struct {
	// URL is https://HOST[:PORT], or HOST[:PORT] with luci's port as the default.
	URL   string
	Token string
	// Fingerprint is the SHA-256 of luci's certificate in hexadecimal. CA has the authorities to trust, as PEM.
	// At most one may be set. With neither, the system's authorities count.
	Fingerprint string
	CA          []byte
	// Cluster may be "" if the user sees only one.
	Cluster string
}

// Cluster is the rpc.Endpoint of a cluster behind luci.
type Cluster struct {
	// Name is the cluster's name, and User the one to whom the token belongs. Open sets them.
	Name, User string

	base  *url.URL
	token string
	web   *http.Client
}

// New checks the options. It sends nothing.
func New(o Options) (*Cluster, error) {
	base, err := parseURL(o.URL)
	if err != nil {
		return nil, err
	}
	if strings.ContainsFunc(o.Token, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return nil, errors.New("the token has a space or a special character in it; copy it again")
	}
	config, err := tlsConfig(o)
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{
		DialContext:     (&net.Dialer{Timeout: connectLimit}).DialContext,
		TLSClientConfig: config, TLSHandshakeTimeout: connectLimit,
		// luci closes a connection that is idle for 30 s. Drop it earlier, because a POST that meets a closed one is
		// not sent again.
		IdleConnTimeout: connectLimit,
	}
	webproxy.FollowEnvironment(transport)
	return &Cluster{Name: o.Cluster, base: base, token: o.Token, web: &http.Client{
		Transport:     transport,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}, nil
}

func parseURL(text string) (*url.URL, error) {
	bare := !strings.Contains(text, "://")
	if bare {
		text = "https://" + text
	}
	u, err := url.Parse(text)
	if err != nil || !namesOnlyServer(u) {
		// The error does not quote the text, which may have a password in it.
		return nil, errors.New("the address of luci must look like https://luci.example.org:8084")
	}
	if bare {
		u.Host = net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), defaultPort))
	}
	return &url.URL{Scheme: u.Scheme, Host: u.Host}, nil
}

// namesOnlyServer reports whether a URL is https://HOST[:PORT], without a user, a path or a query.
func namesOnlyServer(u *url.URL) bool {
	if u.Scheme != "https" || u.Hostname() == "" {
		return false
	}
	return u.User == nil && u.RawQuery == "" && strings.Trim(u.Path, "/") == ""
}

// tlsConfig makes the handshake fail unless the server is luci, so that no token goes to anybody else.
func tlsConfig(o Options) (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	switch {
	case o.Fingerprint != "" && o.CA != nil:
		return nil, errors.New("give a fingerprint or a CA file, not both")
	case o.CA != nil:
		roots, err := pemfile.Pool(o.CA)
		if err != nil {
			return nil, fmt.Errorf("read the CA file: %w", err)
		}
		config.RootCAs = roots
	case o.Fingerprint != "":
		want, err := hex.DecodeString(strings.ReplaceAll(o.Fingerprint, ":", ""))
		if err != nil || len(want) != sha256.Size {
			return nil, errors.New("the fingerprint needs the 64 digits that luci prints when it starts")
		}
		config.InsecureSkipVerify = true // VerifyConnection takes its place.
		config.VerifyConnection = func(s tls.ConnectionState) error {
			// On a client, crypto/tls guarantees at least one certificate. The first is the server's own.
			if got := sha256.Sum256(s.PeerCertificates[0].Raw); !bytes.Equal(got[:], want) {
				return &tls.CertificateVerificationError{
					UnverifiedCertificates: s.PeerCertificates, Err: errors.New("it is not the one that you gave"),
				}
			}
			return nil
		}
	}
	return config, nil
}

// Open finds out whose the token is, and which cluster is meant.
func (c *Cluster) Open(ctx context.Context) error {
	about, err := get[webapi.About](ctx, c, "/about")
	if err != nil {
		return err
	}
	c.User = about.Token.User
	all, err := get[[]webapi.ClusterSummary](ctx, c, "/clusters?words="+url.QueryEscape(c.Name))
	if err != nil {
		return err
	}
	if c.Name == "" && len(all) == 1 {
		c.Name = all[0].Name
		return nil
	}
	var names []string
	for _, s := range all {
		if s.Name == c.Name {
			return nil
		}
		names = append(names, s.Name)
	}
	switch {
	case c.Name != "":
		return fmt.Errorf("luci has no cluster '%s' that %s may see; leave out --cluster to get the names",
			c.Name, c.User)
	case len(names) == 0:
		return fmt.Errorf("luci has no cluster that %s may see; ask its administrator", c.User)
	}
	return fmt.Errorf("luci has several clusters; choose one with --cluster: %s", strings.Join(names, ", "))
}

// Close ends the connections to luci.
func (c *Cluster) Close() { c.web.CloseIdleConnections() }

// get makes one request. A refusal is a *webapi.Error.
func get[Out any](ctx context.Context, c *Cluster, path string) (out Out, err error) {
	ctx, cancel := context.WithTimeout(ctx, getLimit)
	defer cancel()
	res, err := c.send(ctx, http.MethodGet, path, "application/json", nil)
	if err != nil {
		return out, err
	}
	defer res.Body.Close()
	if err := json.NewDecoder(sizelimit.LuciReply.Reader(res.Body)).Decode(&out); err != nil {
		return out, c.explain(http.MethodGet, err)
	}
	return out, nil
}

// Call implements rpc.Endpoint. It sends no user name, because luci takes that from the token. It needs no limit
// of its own, because rpc.Operation.Run puts that of the operation into ctx.
func (c *Cluster) Call(ctx context.Context, r rpc.Request, progress func(string)) (rpc.Reply, error) {
	options := url.Values{"yes": {strconv.FormatBool(r.Yes)}, "confirmed": r.Confirmed, "call": {r.Call}}
	path := "/clusters/" + url.PathEscape(c.Name) + "/" + url.PathEscape(r.Operation) + "?" + options.Encode()
	res, err := c.send(ctx, http.MethodPost, path, webapi.Stream, r.Input)
	if refusal, ok := errors.AsType[*webapi.Error](err); ok {
		return rpc.Reply{Error: &rpc.Error{Code: refusal.Kind, Text: refusal.Text}}, nil
	} else if err != nil {
		return rpc.Reply{}, err
	}
	defer res.Body.Close()
	return rpc.ReadReply(progress, func(each func([]byte) error) error {
		lines := sizelimit.LuciReply.Lines(res.Body)
		for lines.Scan() {
			if err := each(lines.Bytes()); err != nil {
				return err
			}
		}
		// each ends the loop with an error when it gets the reply, so this response has ended without one.
		return c.explain(http.MethodPost, cmp.Or(lines.Err(), io.ErrUnexpectedEOF))
	})
}

// send returns a response that has the status 200. A refusal is a *webapi.Error.
func (c *Cluster) send(ctx context.Context, method, path, accept string, body []byte) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, c.base.String()+webapi.Prefix+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+c.token)
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Accept", accept)
	res, err := c.web.Do(req)
	if err != nil {
		return nil, c.explain(method, err)
	}
	if res.StatusCode == http.StatusOK {
		return res, nil
	}
	defer res.Body.Close()
	refusal := new(webapi.Error)
	if json.NewDecoder(sizelimit.LuciReply.Reader(res.Body)).Decode(refusal) != nil || refusal.Kind == "" {
		return nil, fmt.Errorf("%s returned HTTP %d, and does not look like luci's API; "+
			"check the address and luci's release", c.base, res.StatusCode)
	}
	return nil, refusal
}

// explain puts the error of a connection into words. It marks the error as rpc.Unreachable only if the request cannot
// have changed anything.
func (c *Cluster) explain(method string, err error) error {
	if untrusted, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return fmt.Errorf("no token was sent to %s, because its certificate is not trusted: %w; if luci prints "+
			"the same when it starts, give --fingerprint %x", c.base, untrusted.Err,
			sha256.Sum256(untrusted.UnverifiedCertificates[0].Raw))
	}
	if wrapped, ok := errors.AsType[*url.Error](err); ok {
		err = wrapped.Err
	}
	op, isOp := errors.AsType[*net.OpError](err)
	neverSent := isOp && op.Op == "dial"
	if method == http.MethodGet || neverSent {
		return rpc.Unreachable(fmt.Errorf("ask luci at %s: %w", c.base, err))
	}
	return fmt.Errorf(`the result is unknown, because luci at %s did not answer: %w; see "haobox status"`, c.base, err)
}
