//go:build linux

// Package hostcert keeps the certificate that luci shows to browsers: it makes one, and follows a file that
// the administrator replaces. What it makes is never an authority, because a browser that trusts one would accept any
// server that its key signs for.
//
// The certificate changes only when somebody asks, even after it has expired. Scripts pin its fingerprint, and to
// them and to browsers a new one looks like a man in the middle.
package hostcert

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/pemfile"
	"github.com/haobox/haobox/platform/sizelimit"
	"github.com/haobox/haobox/platform/transport"
)

const (
	// lifetime stays below the 825 days that Apple's systems accept.
	lifetime = 824 * 24 * time.Hour
	// warningPeriod is for how long before the end of a certificate luci warns. A short-lived one, which some program
	// renews, gets a sixth of its lifetime instead. Our choice.
	warningPeriod = 90 * 24 * time.Hour
	// refreshInterval is between two looks at the file, and so between two warnings in the log.
	refreshInterval = 24 * time.Hour
	// fullNameLimit is how long luci waits for the name service to tell this machine's full name.
	fullNameLimit = 2 * time.Second
	// selfMade begins a host.pem that luci may replace.
	selfMade = "# Made by luci"
)

// Certificate is what luci shows to browsers. Its file is read for each new connection, so a new one
// counts at once. It is safe for concurrent use.
type Certificate struct {
	env  platform.Env
	file string
	// given are the names from the command line.
	given []string
	// fullName and addresses ask the machine.
	fullName  func(ctx context.Context, host string) (string, error)
	addresses func() []netip.Addr

	mu sync.Mutex
	// pair is the certificate in use, and text is the content of its file. lastRefusal is the last error about the
	// file. It is not logged again, or each connection of a stranger would add a line to the log.
	pair        *tls.Certificate
	text        []byte
	lastRefusal string
}

// certifiable reports whether a certificate can have this name or address.
func certifiable(name string) bool {
	if a, err := netip.ParseAddr(name); err == nil {
		return !a.IsUnspecified() && a.Zone() == ""
	}
	return len(name) <= 253 && regexp.MustCompile(`^[\w-]{1,63}(\.[\w-]{1,63})*$`).MatchString(name)
}

// New returns the certificate in file, without reading it. listen is the host of --listen, and names is the value
// of --cert-names.
func New(env platform.Env, file, listen, names string) (*Certificate, error) {
	h := &Certificate{env: env, file: file, fullName: net.DefaultResolver.LookupCNAME, addresses: host.Local}
	for name := range strings.FieldsSeq(strings.ReplaceAll(names, ",", " ")) {
		h.given = append(h.given, name)
		if !certifiable(name) {
			return nil, fmt.Errorf("--cert-names has %q; give host names or addresses, separated by commas", name)
		}
	}
	listen, _, _ = strings.Cut(listen, "%") // A certificate cannot have the zone of an IPv6 address.
	if certifiable(listen) {
		h.given = append(h.given, listen)
	}
	return h, nil
}

// Get is tls.Config.GetCertificate. Call it only after a Refresh that has worked.
func (h *Certificate) Get(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.reportRefusal(h.load())
	return h.pair, nil
}

// RefreshInBackground refreshes the certificate at SIGHUP and once a day, until stop is called.
func (h *Certificate) RefreshInBackground(ctx context.Context) (stop func()) {
	reload := host.Reloads(ctx)
	ctx, stop = context.WithCancel(ctx)
	go h.follow(ctx, reload)
	return stop
}

// follow refreshes the certificate at each signal and once a day, until ctx ends.
func (h *Certificate) follow(ctx context.Context, reload <-chan os.Signal) {
	for {
		due, stop := h.env.Clock.After(refreshInterval)
		select {
		case <-due:
		case <-reload:
		case <-ctx.Done():
		}
		stop()
		if ctx.Err() != nil {
			return
		}
		_ = h.Refresh(ctx) // Refresh logs the error, and the old certificate stays in use.
	}
}

// Refresh reads the file, and logs its Warning. It writes a new certificate only if somebody has asked for one: by
// removing the file, or by giving a name on the command line that luci's own certificate lacks.
func (h *Certificate) Refresh(ctx context.Context) error {
	names := h.names(ctx)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.lastRefusal = "" // Each Refresh reports a broken file again.
	err := h.load()
	_, statErr := h.env.FS.Lstat(h.file) // A dangling symbolic link is the administrator's, and must not be replaced.
	lacksGivenName := err == nil && h.isSelfMade() && slices.ContainsFunc(h.given, h.lacks)
	if errors.Is(statErr, fs.ErrNotExist) || lacksGivenName {
		err = h.generate(names)
		if err == nil {
			err = h.load()
		}
	}
	h.reportRefusal(err)
	if err != nil {
		return err
	}
	if warning := h.warning(); warning != nil {
		h.log(slog.LevelWarn, "%v", warning)
	}
	return nil
}

// names returns the names and addresses that a new certificate gets.
func (h *Certificate) names(ctx context.Context) []string {
	names := slices.Concat(h.given, []string{"localhost", "127.0.0.1", "::1"})
	for _, a := range h.addresses() {
		if !a.IsLinkLocalUnicast() {
			names = append(names, a.String())
		}
	}
	name, _ := h.env.Hostname() // After an error, the name is not certifiable.
	if !certifiable(name) {
		return names
	}
	full := name
	if !strings.Contains(name, ".") {
		ctx, cancel := context.WithTimeout(ctx, fullNameLimit)
		defer cancel()
		full, _ = h.fullName(ctx, name)
		full = strings.TrimSuffix(full, ".")
	}
	// The name service does not get to put another machine's name into the certificate.
	short, _, _ := strings.Cut(full, ".")
	isOwnName := full == name || strings.EqualFold(short, name)
	if isOwnName && certifiable(full) {
		names = append(names, full, short)
	}
	return append([]string{name}, names...)
}

// isSelfMade reports whether luci has made the certificate in use. The caller holds h.mu.
func (h *Certificate) isSelfMade() bool {
	return bytes.HasPrefix(h.text, []byte(selfMade)) && bytes.Equal(h.pair.Leaf.RawIssuer, h.pair.Leaf.RawSubject)
}

func (h *Certificate) lacks(name string) bool { return h.pair.Leaf.VerifyHostname(name) != nil }

// Warning returns why the certificate in use should be replaced, and how, or nil. Call it only after a Refresh that
// has worked.
func (h *Certificate) Warning() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.warning()
}

func (h *Certificate) warning() error {
	leaf, now := h.pair.Leaf, h.env.Clock.Now()
	var fault string
	switch {
	case now.After(leaf.NotAfter):
		fault = "expired on " + leaf.NotAfter.Format(time.DateOnly)
	case leaf.NotAfter.Sub(now) <= min(warningPeriod, leaf.NotAfter.Sub(leaf.NotBefore)/6):
		fault = "expires on " + leaf.NotAfter.Format(time.DateOnly)
	case now.Before(leaf.NotBefore):
		fault = "is not valid before " + leaf.NotBefore.Format(time.DateOnly)
	case leaf.IsCA:
		fault = "is an authority, so its key can sign for other servers"
	default:
		return nil
	}
	return fmt.Errorf(`the certificate %s %s; put another one there, or remove the file and run `+
		`"systemctl reload haobox-luci" to get a new one; programs then need its fingerprint`, h.file, fault)
}

// generate writes a new self-signed certificate and its key to the file. The certificate is valid from an hour ago,
// for browsers whose clocks are behind.
func (h *Certificate) generate(names []string) error {
	now := h.env.Clock.Now()
	server := transport.ServerTLS{NotBefore: now.Add(-time.Hour), NotAfter: now.Add(lifetime)}
	for _, name := range names {
		name = strings.ToLower(name)
		if !slices.Contains(server.Names, name) {
			server.Names = append(server.Names, name)
		}
	}
	config, cert, err := server.Config(transport.Endpoint{})
	if err != nil {
		return err
	}
	key, err := x509.MarshalPKCS8PrivateKey(config.Certificates[0].PrivateKey)
	if err != nil {
		return err
	}
	key = pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})
	const head = selfMade + ". To get a new one, remove this file and reload luci.\n"
	return h.env.FS.WriteFile(h.file, slices.Concat([]byte(head), cert, key), 0o600)
}

// load puts the file into use, unless it is broken. The caller holds h.mu.
func (h *Certificate) load() error {
	text, err := platform.ReadFileAtMost(h.env.FS, h.file, sizelimit.Certificates)
	if err != nil {
		return err
	}
	text = pemfile.Text(text)
	if h.pair != nil && bytes.Equal(text, h.text) {
		return nil
	}
	pair, err := parsePair(text)
	if err != nil {
		return err
	}
	if h.pair != nil {
		// An expired certificate is refused only if the one in use lasts longer.
		end := pair.Leaf.NotAfter
		if h.env.Clock.Now().After(end) && end.Before(h.pair.Leaf.NotAfter) {
			return fmt.Errorf("it expired on %s", end.Format(time.DateOnly))
		}
		if !pair.Leaf.Equal(h.pair.Leaf) {
			h.log(slog.LevelInfo, "luci has a new certificate, with the SHA-256 fingerprint %x",
				sha256.Sum256(pair.Leaf.Raw))
		}
	}
	h.pair, h.text = &pair, text
	return nil
}

// parsePair is stricter than tls.X509KeyPair, which ignores the end of a chain that is cut off or damaged.
func parsePair(text []byte) (pair tls.Certificate, err error) {
	blocks := 0
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		blocks++
	}
	// Count the lines that start like "-----BEGIN". The pattern is shorter, so it also finds one that is cut off.
	begun := bytes.Count(append([]byte("\n"), text...), []byte("\n-----B"))
	if begun > blocks {
		return pair, errors.New("it is truncated or damaged")
	}
	pair, err = pemfile.KeyPair(text, text)
	if err == nil {
		_, err = x509.ParseCertificates(slices.Concat(pair.Certificate...))
	}
	return pair, err
}

// reportRefusal says once that the old certificate stays in use. It ignores nil. The caller holds h.mu.
func (h *Certificate) reportRefusal(err error) {
	last := h.lastRefusal
	h.lastRefusal = fmt.Sprint(err)
	keepsOldOne := err != nil && h.pair != nil
	if keepsOldOne && h.lastRefusal != last {
		h.log(slog.LevelWarn, "cannot use the certificate %s: %v; luci keeps the old one; %s",
			h.file, err, Advice)
	}
}

// Advice tells the administrator what to do about a file that cannot be used.
const Advice = "put certificate, chain and key into a file that luci can read, " +
	"or remove it to get a new one"

// log logs a line, and also shows it to somebody who has started luci by hand.
func (h *Certificate) log(level slog.Level, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	h.env.Log.Log(context.Background(), level, text)
	if h.env.Getenv("JOURNAL_STREAM") == "" { // systemd sets it if the standard error goes to the journal anyway.
		fmt.Fprintln(h.env.Stderr, text)
	}
}
