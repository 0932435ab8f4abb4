// Package truststore keeps the files that say whom this node trusts: the certificates of ricci's clients, the
// invitations, and the revocations of both. It also wipes a node that has left its cluster.
//
// ricci is the daemon through which consoles manage a node. A "trust" is one way to be let in: the file of a client's
// certificate, a certificate authority, a client that such an authority has signed, an invitation for a new node, or
// the key that the members share. A "note" is a file with what a client's certificate does not say. For a signed
// client it is the only file, and has its chain.
package truststore

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/internal/cluster/trust"
)

// ids returns the IDs of the files whose names begin with prefix.
func (c *Clients) ids(prefix string) (ids []string, err error) {
	files, err := c.FS.ReadDir(CertDir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, f := range files {
		if id, is := strings.CutPrefix(CertDir+"/"+f.Name(), prefix); is && trust.IsID(id) {
			ids = append(ids, id)
		}
	}
	return ids, err
}

// List returns all that this node trusts. conf is its cluster.conf, or nil. After an error, it still returns what it
// could read.
func (c *Clients) List(conf *config.Config, now time.Time) (all []trust.Trust, err error) {
	add := func(t trust.Trust, valid bool) {
		if valid && !slices.ContainsFunc(all, func(o trust.Trust) bool { return o.ID == t.ID }) {
			all = append(all, t)
		}
	}
	files, filesErr := c.files()
	for _, f := range files {
		add(c.client(f, now))
	}
	for _, cert := range c.authorities() {
		add(c.authority(cert, now))
	}
	noted, notesErr := c.ids(notePrefix)
	for _, id := range noted {
		chain, _ := x509.ParseCertificates(slices.Concat(c.note(id).Chain...)) // A damaged chain gives no trust.
		if len(chain) > 0 {
			add(c.signed(chain, now))
		}
	}
	if conf == nil {
		return all, cmp.Or(filesErr, notesErr)
	}
	invited, invitationsErr := readInvitations(c.FS)
	for _, id := range slices.Sorted(maps.Keys(invited)) {
		i := invited[id]
		if i.fits(conf, confWritten(c.FS)) { // Its node has been in cluster.conf ever since the invitation.
			add(c.applyRevocation(i.trust(c.FS, id, now), now))
		}
	}
	return append(all, c.key(conf)), cmp.Or(filesErr, notesErr, invitationsErr)
}

// key returns the trust that corosync's key gives: whoever has that key counts as a member.
func (c *Clients) key(conf *config.Config) trust.Trust {
	file, _ := corosyncconf.KeyFile(conf, corosyncconf.Options{})
	key, _ := c.FS.ReadFile(file) // The result is only shown, and says below if there is no key.
	t := trust.Trust{
		ID: trust.ID(append([]byte("haobox trust "), key...)), Kind: trust.Key, Name: "the members", By: file,
	}
	if info, err := c.FS.Stat(file); err == nil {
		t.Since = info.ModTime()
	} else {
		t.Name, t.By = "anyone who has cluster.conf", "no key: run haobox security key"
	}
	return t
}

// Records returns what this node trusts, the certificates with which it can be a client itself, and the revocations
// that it passes on in the cluster of conf. conf may be nil.
func (c *Clients) Records(conf *config.Config, now time.Time) (r trust.Records, err error) {
	r.Held = heldCertificates(c.FS, "/root")
	r.Trusts, err = c.List(conf, now)
	if err != nil || conf == nil {
		return r, err
	}
	r.Revocations, err = c.Revocations(conf.Name)
	return r, err
}

// Revocations returns the revocations that belong to a cluster.
func (c *Clients) Revocations(cluster string) (all []trust.Revocation, err error) {
	ids, err := c.ids(revocationPrefix)
	for _, id := range ids {
		var e trust.Revocation
		if load(c.FS, revocationPrefix+id, &e) == nil && e.Cluster == cluster {
			all = append(all, e)
		}
	}
	return all, err
}

// Revoke carries out revocations and saves them, unless it has later ones with the same IDs. One without a time is
// dated now. It goes on after an error, and returns the first.
func (c *Clients) Revoke(conf *config.Config, now time.Time, ends ...trust.Revocation) error {
	var faults []error
	for _, e := range ends {
		if err := c.revoke(conf, now, e); err != nil {
			faults = append(faults, fmt.Errorf("revoke %s: %w", cmp.Or(e.Node, trust.Short(e.ID)), err))
		}
	}
	return cmp.Or(faults...)
}

// revoke carries out one revocation, with those that follow from it. It saves the revocation last, so that an attempt
// that fails halfway is repeated in full.
func (c *Clients) revoke(conf *config.Config, now time.Time, e trust.Revocation) error {
	if !trust.IsID(e.ID) {
		return errors.New("this is not an ID")
	}
	var old trust.Revocation
	readable := load(c.FS, revocationPrefix+e.ID, &old) == nil
	superseded := !e.At.IsZero() && !e.At.After(old.At)
	if readable && superseded {
		return nil
	}
	all, err := c.List(conf, now)
	if err != nil {
		return err
	}
	if e.At.IsZero() {
		// Date it after all that it overrules, even if that was dated by a clock that is ahead.
		e.At = trust.After(now, all, []trust.Revocation{old})
	}
	follow, err := c.followers(e, all, now)
	for _, id := range follow {
		err = errors.Join(err, c.revoke(conf, now,
			trust.Revocation{ID: id, Cluster: e.Cluster, At: e.At, Until: e.Until}))
	}
	// Without Until, the revocation takes effect at once. The ricci of RHEL 6 knows no revocations, so the client's
	// file must go.
	if e.Until.IsZero() {
		isRevoked := func(f clientFile) bool {
			t, _ := c.client(f, now) // The file goes whether or not it is still valid.
			return t.ID == e.ID && e.Concerns(t)
		}
		err = errors.Join(err, c.removeIf(isRevoked))
	}
	if err == nil {
		err = c.FS.MkdirAll(StateDir, 0o755)
	}
	if err == nil {
		err = c.FS.MkdirAll(CertDir, 0o700)
	}
	if err != nil {
		return err
	}
	return save(c.FS, revocationPrefix+e.ID, e, 0o644) // root writes it, and the listener reads it
}

// followers returns the IDs of the trusts that end together with e. all is the result of List. After an error, it
// returns those that it has found.
func (c *Clients) followers(e trust.Revocation, all []trust.Trust, now time.Time) (ids []string, err error) {
	if e.Node != "" { // The revocation is about a whole machine.
		for _, t := range all {
			if e.Concerns(t) {
				ids = append(ids, t.ID)
			}
		}
		// List leaves out an invitation whose node is no longer in cluster.conf, and that one must end too.
		invited, _ := readInvitations(c.FS) // List has read the same folder.
		for id, i := range invited {
			if e.Concerns(i.trust(c.FS, id, now)) {
				ids = append(ids, id)
			}
		}
	}
	// An authority could let a revoked client in again, under the ID of its key. So that ID is revoked too.
	files, err := c.files()
	for _, f := range files {
		cert, parseErr := x509.ParseCertificate(f.der)
		revoked := parseErr == nil && trust.ID(f.der) == e.ID
		if revoked && len(c.authorities()) > 0 {
			ids = append(ids, signedID(cert))
		}
	}
	return ids, err
}

// Exchange takes the revocations that a console has sent, and returns this node's Records.
func (c *Clients) Exchange(conf *config.Config, now time.Time, ends []trust.Revocation) (trust.Records, error) {
	for _, e := range ends {
		if conf == nil || e.Cluster != conf.Name {
			return trust.Records{}, fmt.Errorf("this node does not belong to cluster %.40q", e.Cluster)
		}
	}
	if err := c.Revoke(conf, now, ends...); err != nil {
		return trust.Records{}, err
	}
	return c.Records(conf, now)
}

// minID is the length of the shortest prefix by which a user may name an ID.
const minID = 8

// Select returns the ID in all that begins with start, or "" if there is none. It fails if start is too short, or fits
// several different IDs.
func Select(all []string, start string) (string, error) {
	if len(start) < minID {
		return "", fmt.Errorf("%q is too short: give at least the first %d characters of the fingerprint",
			start, minID)
	}
	found := slices.DeleteFunc(slices.Clone(all), func(id string) bool {
		return !strings.HasPrefix(id, strings.ToLower(start))
	})
	slices.Sort(found)
	if len(slices.Compact(slices.Clone(found))) > 1 {
		return "", fmt.Errorf("several IDs begin with %s: give more characters", start)
	}
	return cmp.Or(found...), nil
}
