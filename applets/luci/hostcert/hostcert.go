//go:build linux

// Package hostcert keeps the certificate that luci shows to browsers: it makes one, renews it, and
// follows a file that the administrator replaces. What it makes is never an authority, because a browser that
// trusts one would accept any server that its key signs for.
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
	"github.com/haobox/haobox/platform/transport"
)

const (
	// lifetime stays below the 825 days that Apple's systems accept.
	lifetime = 824 * 24 * time.Hour
	// renewInterval is between two looks at the age and the names of the certificate.
	renewInterval = 24 * time.Hour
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

// RenewInBackground refreshes the certificate at SIGHUP and once a day, until stop is called.
func (h *Certificate) RenewInBackground(ctx context.Context) (stop func()) {
	reload := host.Reloads(ctx)
	ctx, stop = context.WithCancel(ctx)
	go h.follow(ctx, reload)
	return stop
}

// follow refreshes the certificate at each signal and once a day, until ctx ends.
func (h *Certificate) follow(ctx context.Context, reload <-chan os.Signal) {
	for {
		due, stop := h.env.Clock.After(renewInterval)
		asked := false
		select {
		case <-due:
		case <-reload:
			asked = true
		case <-ctx.Done():
		}
		stop()
		if ctx.Err() != nil {
			return
		}
		_ = h.Refresh(ctx, asked) // Refresh logs the error, and the old certificate stays in use.
	}
}

// Refresh reads the file. It writes a new certificate if the file is missing, or if luci has made it and it is out of
// date.
//
// asked says that an administrator has caused this call, by starting luci or by SIGHUP. Only then is a new IP address
// of the machine a reason for a new certificate. The addresses of services come and go, and each new certificate makes
// browsers warn.
func (h *Certificate) Refresh(ctx context.Context, asked bool) error {
	// A new certificate gets all names and addresses. The present one may stay if it covers those in required, and if
	// its first line, head, still lists the chosen names.
	chosen, found := h.names(ctx)
	all := slices.Concat(chosen, found)
	for _, a := range h.addresses() {
		if !a.IsLinkLocalUnicast() {
			all = append(all, a.String())
		}
	}
	required := found
	if asked {
		required = all
	}
	head := selfMade + ", which renews it, for " + strings.Join(chosen, " ") + "\n"

	h.mu.Lock()
	defer h.mu.Unlock()
	h.lastRefusal = "" // Each Refresh reports a broken file again.
	err := h.load()
	_, statErr := h.env.FS.Lstat(h.file) // A dangling symbolic link is the administrator's, and must not be replaced.
	needsRenewal := err == nil && h.outdated(head, required)
	if errors.Is(statErr, fs.ErrNotExist) || needsRenewal {
		err = h.generate(head, all)
		if err == nil {
			err = h.load()
		}
	}
	h.reportRefusal(err)
	return err
}

// names returns the names that somebody has chosen, and those that luci has found. The name service may be
// away, so a name that is not found is no reason for a new certificate.
func (h *Certificate) names(ctx context.Context) (chosen, found []string) {
	found = []string{"localhost", "127.0.0.1", "::1"}
	name, _ := h.env.Hostname() // After an error, the name is not certifiable.
	if !certifiable(name) {
		return h.given, found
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
		found = append(found, full, short)
	}
	return append([]string{name}, h.given...), found
}

// outdated reports whether luci has made the certificate and should replace it. head is the first line that the file
// should have, and names are those that the certificate must cover. A certificate is also replaced when two thirds of
// its lifetime are over.
func (h *Certificate) outdated(head string, names []string) bool {
	leaf, now := h.pair.Leaf, h.env.Clock.Now()
	if !bytes.HasPrefix(h.text, []byte(selfMade)) || !bytes.Equal(leaf.RawIssuer, leaf.RawSubject) {
		return false
	}
	if leaf.IsCA {
		return true // Its key could sign for other servers.
	}
	if !bytes.HasPrefix(h.text, []byte(head)) {
		return true // The administrator has chosen other names.
	}
	if now.Before(leaf.NotBefore) || leaf.NotAfter.Sub(now) <= lifetime/3 {
		return true
	}
	return slices.ContainsFunc(names, func(name string) bool { return leaf.VerifyHostname(name) != nil })
}

// generate writes a new self-signed certificate and its key to the file, after the line head. The certificate is valid
// from an hour ago, for browsers whose clocks are behind.
func (h *Certificate) generate(head string, names []string) error {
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
	return h.env.FS.WriteFile(h.file, slices.Concat([]byte(head), cert, key), 0o600)
}

// load puts the file into use, unless it is broken. The caller holds h.mu.
func (h *Certificate) load() error {
	text, err := h.env.FS.ReadFile(h.file)
	if err != nil {
		return err
	}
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
	if pair.Leaf.IsCA && !bytes.HasPrefix(text, []byte(selfMade)) {
		h.log(slog.LevelWarn,
			"the certificate %s is an authority, so its key can sign for other servers; use one with CA:FALSE", h.file)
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
	pair, err = tls.X509KeyPair(text, text)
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
