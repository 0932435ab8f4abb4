package corosyncconf_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/internal/util/goldentest"
)

func load(t *testing.T, text string) *config.Config {
	t.Helper()
	doc, err := config.Parse("cluster.conf", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return config.Decode(doc)
}

// TestTranslate makes testdata/NAME.golden, notes included, of NAME.conf.
func TestTranslate(t *testing.T) {
	t.Parallel()
	for name, o := range map[string]corosyncconf.Options{
		"two_node":   {HaveKey: true},
		"minimal":    {},
		"qdisk":      {HaveKey: true},
		"links":      {HaveKey: true},
		"everything": {HaveKey: true},
		"overrides":  {HaveKey: true, KeyFile: "/etc/cluster/key", Expected: 5, Port: 6809, Local: "b", Votes: 2},
	} {
		b, err := os.ReadFile(filepath.Join("testdata", name+".conf"))
		if err != nil {
			t.Fatal(err)
		}
		o.Crypto = corosyncconf.Crypto{Cipher: "aes256", Hash: "sha256"} // as on x86-64
		conf, notes := corosyncconf.Translate(load(t, string(b)), o)
		var out strings.Builder
		for _, n := range notes {
			out.WriteString(n.String() + "\n")
		}
		out.WriteString("--\n" + string(conf))
		goldentest.Compare(t, filepath.Join("testdata", name+".golden"), out.String())
		if !corosyncconf.Ours(conf) {
			t.Errorf("%s: not recognised as made here", name)
		}
	}
}

// TestTranslate_Fatal: what corosync could not run with is said beforehand.
func TestTranslate_Fatal(t *testing.T) {
	t.Parallel()
	nodes := `<clusternodes><clusternode name="a" nodeid="1"/><clusternode name="b" nodeid="2"/></clusternodes>`
	for _, tc := range []struct{ name, text, want string }{
		{"rdma", `<cluster name="c" config_version="1"><cman transport="rdma"/>` + nodes + `</cluster>`, "rdma"},
		{"same id twice", `<cluster name="c" config_version="1"><clusternodes><clusternode name="a" nodeid="1"/>` +
			`<clusternode name="b" nodeid="1"/></clusternodes></cluster>`, "nodeid 1 is used twice"},
		{"no id", `<cluster name="c" config_version="1"><clusternodes><clusternode name="a"/></clusternodes>` +
			`</cluster>`, "no nodeid"},
		{"id over 16 with a disk", `<cluster name="c" config_version="1"><clusternodes>` +
			`<clusternode name="a" nodeid="17"/></clusternodes><quorumd label="q"/></cluster>`, "nodeid 17"},
		{"two_node with a disk", `<cluster name="c" config_version="1"><cman two_node="1" expected_votes="1"/>` +
			nodes + `<quorumd label="q"/></cluster>`, "cannot be combined"},
		{"two_node with one node", `<cluster name="c" config_version="1"><cman two_node="1" expected_votes="1"/>` +
			`<clusternodes><clusternode name="a" nodeid="1"/></clusternodes></cluster>`, "not 2 nodes"},
		{"two_node with two votes",
			`<cluster name="c" config_version="1"><cman two_node="1" expected_votes="1"/><clusternodes>` +
				`<clusternode name="a" nodeid="1" votes="2"/><clusternode name="b" nodeid="2"/></clusternodes>` +
				`</cluster>`, "votes not set to 1"},
		{"a link that one lacks",
			`<cluster name="c" config_version="1"><clusternodes><clusternode name="a" nodeid="1">` +
				`<altname name="a1"/></clusternode><clusternode name="b" nodeid="2"/></clusternodes></cluster>`,
			"same number of altname"},
		{"no key although named", `<cluster name="c" config_version="1"><cman keyfile="/k"/>` + nodes + `</cluster>`,
			"there is no key /k"},
		{"a line end in a name", "<cluster name=\"c\" config_version=\"1\"><clusternodes><clusternode name=\"a&#10; " +
			" nodeid: 9\" nodeid=\"1\"/></clusternodes></cluster>", "not allowed in corosync.conf"},
	} {
		_, notes := corosyncconf.Translate(load(t, tc.text), corosyncconf.Options{})
		found := false
		for _, n := range notes {
			found = found ||
				n.Fatal && strings.Contains(n.Text, tc.want) && strings.HasPrefix(n.String(), "cluster.conf:1:")
		}
		if !found {
			t.Errorf("%s: no fatal note with %q in %v", tc.name, tc.want, notes)
		}
	}
}

// TestTranslate_Crypto: a cluster keeps what it uses, so that a node that is
// updated or boots can still talk to the others; a new one never sends plain text.
func TestTranslate_Crypto(t *testing.T) {
	t.Parallel()
	const off = `<totem secauth="off"/>`
	plain := corosyncconf.Crypto{Cipher: "none", Hash: "none"}
	old := corosyncconf.Crypto{Cipher: "aes128", Hash: "sha1"}
	for _, tc := range []struct {
		name, totem string
		o           corosyncconf.Options
		cipher, key string // key: "public", "file" or ""
		note        string
	}{
		{"new, without a key", "", corosyncconf.Options{}, "aes256", "public", "the cluster creates one"},
		{"new, with a key", "", corosyncconf.Options{HaveKey: true}, "aes256", "file", ""},
		{"plain text so far", "", corosyncconf.Options{Crypto: plain}, "none", "",
			"plain text, which the next releases of corosync refuse; run \"haobox security key\""},
		{"plain text so far, now with a key", "", corosyncconf.Options{Crypto: plain, HaveKey: true},
			"aes256", "file", ""},
		{"plain text so far, corosync refuses it", "", corosyncconf.Options{Crypto: plain, MustEncrypt: true},
			"aes256", "public", "cannot talk to nodes"},
		{"plain text so far, now with a key, corosync refuses it", "",
			corosyncconf.Options{Crypto: plain, MustEncrypt: true, HaveKey: true}, "aes256", "file",
			"cannot talk to nodes"},
		{"another cipher so far", "", corosyncconf.Options{Crypto: old, HaveKey: true}, "aes128", "file", ""},
		{"off", off, corosyncconf.Options{HaveKey: true}, "none", "", "remove secauth"},
		{"off, corosync refuses it", off, corosyncconf.Options{MustEncrypt: true}, "aes256", "public",
			"secauth is ignored"},
		{"off, with a key, corosync refuses it", off, corosyncconf.Options{HaveKey: true, MustEncrypt: true}, "aes256",
			"file", "secauth is ignored"},
	} {
		conf, notes := corosyncconf.Translate(
			load(t, `<cluster name="c" config_version="1">`+tc.totem+
				`<clusternodes><clusternode name="a" nodeid="1"/></clusternodes></cluster>`), tc.o)
		key := ""
		if strings.Contains(string(conf), "    key: "+corosyncconf.PublicKey("c")+"\n") {
			key = "public"
		} else if tc.cipher != "none" {
			key = "file"
		}
		if got := corosyncconf.CryptoOf(conf); got.Cipher != tc.cipher || key != tc.key {
			t.Errorf("%s: %+v with key %q, want %s with %q", tc.name, got, key, tc.cipher, tc.key)
		}
		switch {
		case tc.note == "" && len(notes) > 0,
			tc.note != "" && (len(notes) != 1 || !strings.Contains(notes[0].Text, tc.note)):
			t.Errorf("%s: notes %v, want one with %q", tc.name, notes, tc.note)
		}
	}
	if got := corosyncconf.CryptoOf([]byte("totem {\n crypto_cipher: aes256\n}\n")); got != (corosyncconf.Crypto{}) {
		t.Errorf("another's corosync.conf: %+v", got)
	}
	// corosync.conf(5): 128 bytes at least; corosync reads lines of 511.
	if n := len(corosyncconf.PublicKey("c")); n < 128 || n > 450 ||
		corosyncconf.PublicKey("c") == corosyncconf.PublicKey("d") {
		t.Errorf("a key of %d characters, or the same for all clusters", n)
	}
}

// TestTranslate_TooManyLinks: knet has eight; what is beyond is not used.
func TestTranslate_TooManyLinks(t *testing.T) {
	t.Parallel()
	text := `<cluster name="c" config_version="1"><clusternodes>`
	for _, n := range []string{"1", "2"} {
		text += `<clusternode name="n` + n + `" nodeid="` + n + `">` + strings.Repeat(`<altname name="a`+n+`"/>`, 9) +
			`</clusternode>`
	}
	conf, notes := corosyncconf.Translate(load(t, text+`</clusternodes></cluster>`),
		corosyncconf.Options{HaveKey: true})
	if len(notes) != 1 || notes[0].Fatal || notes[0].Text != "at most 8 links are used" {
		t.Errorf("notes %v", notes)
	}
	if n := strings.Count(string(conf), "_addr: "); n != 16 || strings.Count(string(conf), "linknumber: ") != 8 {
		t.Errorf("%d addresses in\n%s", n, conf)
	}
}

// info is a file as Stat sees it.
type info struct {
	size int64
	mode fs.FileMode
}

func (i info) Name() string       { return "k" }
func (i info) Size() int64        { return i.size }
func (i info) Mode() fs.FileMode  { return i.mode }
func (i info) ModTime() time.Time { return time.Time{} }
func (i info) IsDir() bool        { return i.mode.IsDir() }
func (i info) Sys() any           { return nil }

func TestCheckKey(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		info info
		want string
	}{
		{info{size: 256, mode: 0o400}, ""},
		{info{size: 128, mode: 0o600}, ""},
		{info{size: 4096, mode: 0o400}, ""},
		{info{size: 127, mode: 0o400}, "127 bytes"},
		{info{size: 4097, mode: 0o400}, "4097 bytes"},
		{info{size: 256, mode: 0o440}, "0440"},
		{info{size: 256, mode: 0o604}, "0604"},
		{info{size: 256, mode: fs.ModeDir | 0o700}, "not a regular file"},
	} {
		err := corosyncconf.CheckKey("/k", tc.info)
		if (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%+v: %v, want %q", tc.info, err, tc.want)
		}
	}
}

// TestPorts: each link has the port that corosync takes for it.
func TestPorts(t *testing.T) {
	t.Parallel()
	const nodes = `<clusternodes><clusternode name="a" nodeid="1"><altname name="a1"/>` +
		`<altname name="a2" port="6000"/></clusternode></clusternodes></cluster>`
	for conf, want := range map[string][]int{
		`<cluster name="c" config_version="1">` + nodes:                    {5405, 5406, 6000},
		`<cluster name="c" config_version="1"><cman port="6809"/>` + nodes: {6809, 5406, 6000},
		`<cluster name="c" config_version="1"><clusternodes/></cluster>`:   {5405},
	} {
		if got := corosyncconf.Ports(load(t, conf)); !slices.Equal(got, want) {
			t.Errorf("%s: %v, want %v", conf, got, want)
		}
	}
}

// TestAddress: corosync gets the address of a node in place of its name, and the pings of a single ring.
func TestAddress(t *testing.T) {
	t.Parallel()
	doc, err := config.Parse("cluster.conf", []byte(`<cluster name="c" config_version="1">
<totem token="3000" knet_ping_interval="200"/>
<clusternodes><clusternode name="a" nodeid="1" address="192.0.2.1"/></clusternodes></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	conf := config.Decode(doc)
	text, _ := corosyncconf.Translate(conf, corosyncconf.Options{})
	for _, want := range []string{"ring0_addr: 192.0.2.1", "knet_ping_interval: 200", "knet_ping_timeout: 1500"} {
		if !strings.Contains(string(text), want+"\n") {
			t.Errorf("corosync.conf lacks %q:\n%s", want, text)
		}
	}
	// Nothing needs to be resolved.
	if differences := corosyncconf.Compare(corosyncconf.IdentityOf(text), conf, nil); len(differences) > 0 {
		t.Errorf("corosync.conf differs from its cluster.conf: %v", differences)
	}
}
