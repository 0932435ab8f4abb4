package setup

import (
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/fenced/hypervisor"
	"github.com/haobox/haobox/applets/fenced/hypervisor/driver"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/platform/host"
)

// TestSettleTrust: the second node has another z/VM system, which the cluster trusts only on a person's word.
func TestSettleTrust(t *testing.T) {
	t.Parallel()
	server := httptest.NewUnstartedServer(nil)
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	file := t.TempDir() + "/ca.pem"
	key := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: []byte("hush")})
	if err := os.WriteFile(file, append(key, certificate...), 0o600); err != nil {
		t.Fatal(err)
	}
	m := Machine{Node: &configapply.Node{Env: host.Env()}, Progress: func(string) {}}
	for name, tt := range map[string]struct {
		trust    Trust
		want, ca string
	}{
		"confirmed":    {Trust{Confirm: func(driver.Credential) error { return nil }}, "<nil>", ""},
		"refused":      {Trust{Confirm: func(driver.Credential) error { return errors.New("no") }}, "no", ""},
		"nobody asked": {Trust{}, "add the fence option ssl_fingerprint=", ""},
		"an authority": {Trust{CAFile: file}, "<nil>", string(certificate)},
		"no authority": {Trust{CAFile: os.DevNull}, "there is no certificate", ""},
	} {
		e := entry(t, 2, "n2", "ip="+server.Listener.Addr().String())
		files := func() Files {
			doc := first(t, "fence_zvmip", "n1", "ip=vm username=HAO password=hush")
			_, err := AddNode(doc, e, "n1")
			f := Files{Conf: doc.Bytes(), Secrets: map[string]string{"fence": "hush"}}
			if _, noCA := f.AddCA(e); err != nil || noCA != nil {
				t.Fatal(err, noCA)
			}
			return f
		}
		err := m.SettleTrust(t.Context(), files(), tt.trust, &e)
		f := files()
		if !strings.Contains(fmt.Sprint(err), tt.want) || string(f.Certificates[config.FenceCAFile]) != tt.ca {
			t.Errorf("%s: got %v, with the file %q", name, err, f.Certificates[config.FenceCAFile])
		}
		conf, remove, noConf := f.stage()
		if noConf != nil {
			t.Fatal(noConf)
		}
		seen := hypervisor.Drivers().Inspect(t.Context(), m.Env, conf, "fence-n2")
		remove()
		if len(seen) != 1 || seen[0].Expires.IsZero() || (seen[0].Fault == "") != (err == nil) {
			t.Errorf("%s: the device of n2 sees %+v", name, seen)
		}
		shared := conf.FenceDevice("fence").Args
		if valueOf(shared, "ssl_ca")+valueOf(shared, config.PinnedOption) != "" {
			t.Errorf("%s: the device of n1 has changed: %v", name, shared)
		}
	}
}
