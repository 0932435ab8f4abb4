// This file limits wrong passwords. Clients that were trusted before have a budget of their own, so that strangers
// cannot lock them out.

package server

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/internal/util/gate"
	"github.com/haobox/haobox/platform"
)

const (
	// wrongPause is before the answer to a wrong password. luci waits four seconds for an answer.
	wrongPause = time.Second
	// seenFile has a line for each certificate that is or was trusted, the newest last. It gives
	// no access, only a budget of guesses that strangers cannot use up. A line is a
	// fingerprint, and after Unlock a word that is new each time.
	seenFile = truststore.CertDir + "/seen_clients"
	// maxSeen bounds its lines.
	maxSeen = 2000
)

// seenLine also keeps root from copying another file, to which the user ricci has made a link.
var seenLine = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?m)^[0-9a-f]{64}( [A-Z2-7]{26})?$`)
})

// seenEntry returns the line of a certificate, or "".
func seenEntry(fsys platform.FS, fingerprint string) string {
	text, _ := fsys.ReadFile(seenFile)
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, fingerprint) {
			return strings.TrimSpace(line)
		}
	}
	return ""
}

// noteSeen adds or replaces a line. The folder keeps other users out, and the file may be root's.
func noteSeen(fsys platform.FS, fingerprint, word string) error {
	text, err := fsys.ReadFile(seenFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	lines := slices.DeleteFunc(seenLine().FindAllString(string(text), -1), func(l string) bool {
		return strings.HasPrefix(l, fingerprint)
	})
	lines = append(lines[max(0, len(lines)+1-maxSeen):], strings.TrimSpace(fingerprint+" "+word))
	return fsys.WriteFile(seenFile, []byte(strings.Join(lines, "\n")+"\n"), 0o644)
}

// Unlock gives the client with this certificate a new budget of guesses. It still needs the password.
func Unlock(fsys platform.FS, fingerprint string) error {
	plain := strings.ToLower(strings.ReplaceAll(fingerprint, ":", ""))
	if len(plain) != 64 || !seenLine().MatchString(plain) {
		return fmt.Errorf("%q is not a fingerprint: give all 64 digits of the SHA-256 of the client's certificate",
			fingerprint)
	}
	if err := noteSeen(fsys, plain, rand.Text()[:26]); err != nil {
		return fmt.Errorf("record the certificate: %w; run this as root on a node where ricci has run", err)
	}
	return nil
}

// classifyConnection tells the Room who the client is, and notes a trusted one for later.
func (s *session) classifyConnection() {
	if !s.trusted {
		s.place.Stranger(s.from)
		return
	}
	fingerprint := trust.ID(s.certs[0].Raw)
	s.place.Known(fingerprint)
	s.noted.Do(func() {
		s.l.seenMu.Lock()
		defer s.l.seenMu.Unlock()
		if fsys := s.l.Clients.FS; seenEntry(fsys, fingerprint) == "" {
			if err := noteSeen(fsys, fingerprint, ""); err != nil {
				s.l.Log.Warnf("%v: cannot record its certificate: %v", s.from, err)
			}
		}
	})
}

// beginGuess returns nil if the client's password must not be checked.
func (s *session) beginGuess() *gate.Guess {
	fingerprint := trust.ID(s.certs[0].Raw)
	line := seenEntry(s.l.Clients.FS, fingerprint)
	if s.trusted {
		line = cmp.Or(line, fingerprint)
	}
	_, word, _ := strings.Cut(line, " ")
	attempt := gate.Attempt{
		Account: User, From: s.from, Client: line, Group: cmp.Or(word, strconv.FormatBool(s.trusted)),
	}
	guess := s.l.guesses.Begin(attempt, s.l.Clock.Now())
	if guess != nil && guess.Known {
		s.place.Known(fingerprint)
	}
	return guess
}
