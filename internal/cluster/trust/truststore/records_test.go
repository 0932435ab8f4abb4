package truststore

import (
	"crypto"
	"crypto/elliptic"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"maps"
	"math/big"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/internal/cluster/stayout"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/sizelimit"
)

func TestTrust_EndsWithoutUse(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		inUse, forgotten := issue("localhost", nil, nil), issue("localhost", nil, nil)
		n.write(CertDir+"/clients/client_cert_a", string(asPEM(inUse)))
		n.write(CertDir+"/clients/client_cert_b", string(asPEM(forgotten)))
		start := time.Now().Add(2 * trust.MaxUnused) // the files are old when this release comes
		check(t, n.Clients.Start(start))
		use := func(c tls.Certificate, after time.Duration) bool {
			return n.Clients.Use([]*x509.Certificate{c.Leaf}, desk, start.Add(after))
		}
		got := []bool{use(inUse, trust.MaxUnused-1), use(inUse, -10*trust.MaxUnused), use(inUse, trust.MaxUnused),
			use(forgotten, trust.MaxUnused),
			use(inUse, 2*trust.MaxUnused-1)}
		if diff := cmp.Diff([]bool{true, true, true, false, false}, got); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	})
}

// twin returns a certificate with the same content and another valid signature.
func twin(c tls.Certificate) tls.Certificate {
	var whole struct {
		Content, Algorithm asn1.RawValue
		Signature          asn1.BitString
	}
	var sig struct{ R, S *big.Int }
	must(asn1.Unmarshal(c.Leaf.Raw, &whole))
	must(asn1.Unmarshal(whole.Signature.Bytes, &sig))
	sig.S.Sub(elliptic.P256().Params().N, sig.S)
	b := must(asn1.Marshal(sig))
	whole.Signature = asn1.BitString{Bytes: b, BitLength: 8 * len(b)}
	return tls.Certificate{Certificate: [][]byte{must(asn1.Marshal(whole))}, PrivateKey: c.PrivateKey}
}

func TestRevoke_ClientsOfAnAuthority(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		ann, bob, cem := issue("ann", &ourCA, nil), issue("bob", &ourCA, nil), issue("cem", &ourCA, nil)
		n.knows("a twin", twin(ann), true)
		check(t, n.Clients.Add(bob.Leaf.Raw, desk, time.Now()))
		n.end(trust.Revocation{ID: signedID(ann.Leaf)})
		n.end(trust.Revocation{ID: trust.ID(bob.Leaf.Raw)})
		for _, c := range []tls.Certificate{ann, twin(ann), bob, twin(bob)} {
			n.knows("a revoked client", c, false)
		}
		n.end(trust.Revocation{ID: trust.ID(ourCA.Leaf.Raw), Until: time.Now().Add(time.Minute)})
		n.knows("before the authority's end", cem, true)
		time.Sleep(time.Minute)
		n.knows("after the authority's end", cem, false)
	})
}

func TestWipe(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		conf := `<cluster name="c"><fencedevice passwd="hush"/><fencedevice passwd_file="/etc/cluster/pw"/>` +
			`<fencedevice passwd_file="/shared/pw"/></cluster>`
		for name := range strings.FieldsSeq(
			`/etc/cluster/cluster.conf /etc/cluster/cluster.conf.old /etc/cluster/old/copy.xml
			/run/haobox/cluster.conf /run/haobox/cluster.conf.next /var/lib/haobox/cluster.conf
			/root/.ccs/backup/c-1.conf`) {
			n.write(name, conf)
		}
		for name := range strings.FieldsSeq(
			`/etc/cluster/.cluster.conf.swp /etc/cluster/pw /etc/cluster/secrets/vm /etc/corosync/authkey.new
			/var/lib/haobox/ricci/7 /shared/pw /etc/cluster/script /etc/cluster/keep-corosync-conf`) {
			n.write(name, "hush")
		}
		n.write(corosyncconf.Path, corosyncconf.Marker)
		n.write("/root/.ccs/backup/other-1.conf", `<cluster name="other"/>`)
		n.write("/root/.ccs/cacert.pem", string(asPEM(stranger)))
		n.invite()
		before := n.state()
		if _, err := Wipe(n.env.Env, "other", "", "", nil); err == nil || !cmp.Equal(before, n.state()) {
			t.Errorf("the wipe of another cluster got %v, or has changed something", err)
		}
		broken, stop := n.env.Env, func() error { return nil }
		broken.FS = faulty{broken.FS, "remove", "authkey"}
		if _, err := Wipe(broken, "c", "", "", stop); err == nil {
			t.Error("the key is left, but the wipe reports success")
		}
		r := must(Wipe(n.env.Env, "c", "", "", stop))
		if again := must(Wipe(n.env.Env, "c", "", "", stop)); again.Left != nil {
			t.Errorf("a second wipe leaves to do: %q", again.Left)
		}
		want := []string{"etc/cluster/script", "programs", "root/.ccs/backup/other-1.conf",
			"root/.ccs/cacert.pem", "shared/pw",
			CertDir[1:] + "/auth_CAs.pem", CertDir[1:] + "/cacert.pem"}
		if diff := cmp.Diff(want, slices.Sorted(maps.Keys(n.state()))); diff != "" {
			t.Errorf("files that are left (-want +got):\n%s", diff)
		}
		if len(r.Left) != 1 || !strings.Contains(r.Left[0], "/shared/pw") ||
			!slices.ContainsFunc(r.Trusts, func(x trust.Trust) bool {
				return x.ID == trust.ID(stranger.Leaf.Raw)
			}) {
			t.Errorf("the report is %+v", r)
		}
	})
}

func TestWipe_PrivateKeys(t *testing.T) {
	const ccs, console = "/root/.ccs", LuciDefaultDir + "/certs"
	for name, tt := range map[string]struct {
		keep  string
		clone bool
		stay  []string
	}{
		"a removed node": {stay: []string{CertDir}},
		"a kept client":  {keep: trust.ID(stranger.Leaf.Raw), stay: []string{CertDir, ccs, console}},
		"a clone":        {clone: true},
	} {
		t.Run(name, func(t *testing.T) {
			onNode(t, func(t *testing.T, n *node) {
				env, dirs := n.env.Env, []string{CertDir, ccs, console}
				for _, dir := range dirs {
					n.write(dir+"/cacert.pem", string(asPEM(stranger)))
					n.write(dir+"/privkey.pem", "hush")
				}
				n.write(LuciDefaultDir+"/clusters/c.json", "{}")
				check(t, stayout.Begin(env.FS, &stayout.Reason{Text: name, WrongMachine: tt.clone}))
				must(Wipe(env, "c", tt.keep, "", func() error { return nil }))
				must(WipeLuci(t.Context(), env, "c", tt.keep))
				for _, dir := range dirs {
					if _, err := env.FS.Stat(dir + "/privkey.pem"); (err == nil) != slices.Contains(tt.stay, dir) {
						t.Errorf("the key in %s: %v", dir, err)
					}
				}
			})
		})
	}
}

func TestClients_Files(t *testing.T) {
	t.Parallel()
	env := platformtest.NewEnv(t)
	c := &Clients{FS: env.FS}
	if all, err := c.files(); all != nil || err != nil {
		t.Errorf("a new node trusts %v, %v", all, err)
	}
	huge := issue("huge", nil, func(c *x509.Certificate, _ *crypto.Signer) {
		c.SubjectKeyId = make([]byte, sizelimit.ClientCertificate.Max())
	})
	if c.Add(huge.Leaf.Raw, desk, time.Now()) == nil {
		t.Error("a certificate was stored that is too large to be read")
	}
	dir := env.FS.Path(CertDir + "/clients/")
	check(t, errors.Join(c.Add(luci.Leaf.Raw, desk, time.Now()), c.Add(formerLuci.Leaf.Raw, desk, time.Now()),
		os.WriteFile(dir+"/0huge", asPEM(huge), 0o600), os.WriteFile(dir+"/0junk", []byte("junk"), 0o600),
		os.WriteFile(dir+"/../linked", asPEM(stranger), 0o600), os.Symlink("../linked", dir+"/0link"),
		os.WriteFile(dir+"/copy", asPEM(luci), 0o600)))
	trusts := func(cert tls.Certificate) bool { return c.Known([]*x509.Certificate{cert.Leaf}, time.Now()) }
	if !trusts(luci) || trusts(huge) || trusts(stranger) {
		t.Errorf("trusted are %+v", must(c.files()))
	}
	if err := (&Clients{FS: faulty{env.FS, "remove", "client_cert"}}).Remove(luci.Leaf.Raw); err == nil {
		t.Error("a certificate is left, but Remove reports success")
	}
	if err := c.Remove(luci.Leaf.Raw); err != nil || trusts(luci) || !trusts(formerLuci) {
		t.Errorf("removed with %v; trusted are %+v", err, must(c.files()))
	}
}
