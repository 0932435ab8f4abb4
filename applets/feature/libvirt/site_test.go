package libvirt

import (
	"encoding/pem"
	"encoding/xml"
	"errors"
	"fmt"
	"path"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/knownhosts"

	"github.com/haobox/haobox/applets/fenced/hypervisor/driver"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

func putFile(t *testing.T, files platform.FS, name, text string) {
	t.Helper()
	err := errors.Join(files.MkdirAll(path.Dir(name), 0o755), files.WriteFile(name, []byte(text), 0o600))
	if err != nil {
		t.Fatal(err)
	}
}

// wellDefined returns an active guest that doctor likes.
func wellDefined(t *testing.T, name, mac string) domain {
	t.Helper()
	d := domain{uri: "A", active: true, persistent: true, autostart: true}
	err := xml.Unmarshal(fmt.Appendf(nil, `<domain id="1"><name>%s</name><uuid>%[1]s-id</uuid>
<on_crash>destroy</on_crash>
<devices><interface><mac address="%s"/></interface><panic model="isa"/></devices></domain>`, name, mac), &d)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func TestIdentify(t *testing.T) {
	t.Parallel()
	all := []domain{wellDefined(t, "a", "m1"), wellDefined(t, "b", "m2"), wellDefined(t, "c", "m2"),
		wellDefined(t, "off", "m1")}
	all[3].active = false
	for _, tc := range []struct{ file, text, plug, want string }{
		{"/sys/class/dmi/id/product_uuid", "B-ID\n", "a", "b"},
		{"/proc/device-tree/vm,uuid", "b-id\x00", "a", "b"},
		{"/proc/sysinfo", "VM00 UUID:    c-id\nVM01 UUID:    a-id\n", "a", "c"},
		{"/sys/class/net/eth0/address", "m1\n", "b", "a"},
		{"/sys/class/net/eth0/address", "m2\n", "a", ""}, // Two guests have it.
		{"/sys/class/dmi/id/product_uuid", "off-id\n", "a", "absent"},
		{"/none", "", "x",
			"libvirt has no guest x, and none with this machine's UUID or MAC address (running: a, b, c)"},
	} {
		files := platformtest.NewEnv(t).FS
		putFile(t, files, tc.file, tc.text)
		guest, err := identify(all, marksOf(files), tc.plug)
		if err != nil {
			guest.Name, _, _ = strings.Cut(err.Error(), ": correct")
		}
		if guest.Absent {
			guest.Name = "absent"
		}
		if guest.Name != tc.want {
			t.Errorf("%s with %q: got %q, want %q", tc.file, tc.text, guest.Name, tc.want)
		}
	}
}

func TestCheckGuest(t *testing.T) {
	t.Parallel()
	// The guest is a, which runs at the host A. b is another one, unless a row makes it the definition of a at B.
	elsewhere := func(a, b *domain) { *b = domain{Name: a.Name, UUID: a.UUID, uri: "B", persistent: true} }
	for want, change := range map[string]func(a, b *domain){
		"ok guest a at A":                     func(_, _ *domain) {},
		"ok guest a at A, which":              func(a, b *domain) { elsewhere(a, b); a.autostart = false },
		"warning guest a has neither":         func(a, _ *domain) { a.UUID = "other" },
		"warning guest a has no panic device": func(a, _ *domain) { a.Panic = nil },
		"warning guest a has on_crash":        func(a, _ *domain) { a.OnCrash = "restart" },
		"warning guest a is transient":        func(a, _ *domain) { a.persistent = false },
		"warning guest a has no autostart":    func(a, _ *domain) { a.autostart = false },
		"warning guest a has a managed save":  func(a, b *domain) { elsewhere(a, b); b.saved = true },
		"warning guest a runs at A and has":   func(a, b *domain) { elsewhere(a, b); b.autostart = true },
	} {
		a, b := wellDefined(t, "a", "m1"), wellDefined(t, "b", "m2")
		change(&a, &b)
		f := checkGuest([]domain{a, b}, marks{uuid: "a-id"}, "a", true)
		if len(f) != 1 || !strings.HasPrefix(f[0].Level.Verdict()+" "+f[0].Text, want) {
			t.Errorf("got %v, want %s", f, want)
		}
	}
}

func TestPrepareAccess(t *testing.T) {
	t.Parallel()
	address, env := sshServer(t, true), platformtest.NewEnv(t).Env
	hostKey := must(ssh.NewPublicKey(keyOf(2).Public()))
	var refusal error
	prepare := func(more ...config.Arg) (driver.Access, error) {
		return prepareAccess(t.Context(), env, driver.Request{
			Options:  append(more, config.Arg{Name: "uri", Value: "qemu+ssh://fence@" + address + "/system"}),
			Progress: t.Logf,
			Trust: func(c driver.Credential) error {
				if !c.Has(ssh.FingerprintSHA256(hostKey)) {
					t.Errorf("the person is shown %s", c.Fingerprint)
				}
				return refusal
			},
		})
	}
	refusal = errors.New("not trusted")
	if _, err := prepare(); !errors.Is(err, refusal) {
		t.Errorf("with a host that is not trusted: %v", err)
	}
	refusal = nil
	var made []string
	for range 2 {
		if _, err := prepare(); !strings.Contains(fmt.Sprint(err), "ssh-copy-id -i "+config.FenceKeyFile) {
			t.Errorf("with a new key: %v", err)
		}
		made = append(made, string(must(env.FS.ReadFile(config.FencePublicKeyFile))))
	}
	if made[0] != made[1] {
		t.Error("the second run has replaced the key that the person has brought to the host")
	}

	key := string(pem.EncodeToMemory(must(ssh.MarshalPrivateKey(keyOf(1), ""))))
	putFile(t, env.FS, "/key", key)
	a, err := prepare(config.Arg{Name: "identity_file", Value: "/key"})
	if err != nil || string(a.Files[a.Options.Get("identity_file")]) != key ||
		string(a.Files[a.Options.Get("known_hosts")]) != knownhosts.Line([]string{address}, hostKey)+"\n" {
		t.Errorf("with a key that the host accepts: %v, %v", a.Options, err)
	}

	known := path.Join(t.TempDir(), "known") // The library for ssh reads it without env.FS.
	other := knownhosts.Line([]string{address}, must(ssh.NewPublicKey(keyOf(3).Public()))) + "\n"
	putFile(t, env.FS, known, other)
	if err := platformtest.WriteFile(known, other, 0o600); err != nil {
		t.Fatal(err)
	}
	_, err = prepare(config.Arg{Name: "known_hosts", Value: known})
	if !strings.Contains(fmt.Sprint(err), "which differs from the one in known_hosts") {
		t.Errorf("with a host whose key has changed: %v", err)
	}
}
