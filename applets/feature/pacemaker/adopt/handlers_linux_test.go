package adopt

import (
	"fmt"
	"path"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/haobox/node/sharedstorage"
	"github.com/haobox/haobox/platform/host"
)

func TestCheckHandlers(t *testing.T) {
	t.Parallel()
	const environ = "/proc/7/environ"
	for name, c := range map[string]struct{ file, text, fault string }{
		"the PATH of systemd":       {environ, "A=1\x00PATH=/usr/local/sbin:/usr/sbin\x00B=2", ""},
		"Pacemaker's program first": {environ, "PATH=/usr/sbin:/usr/local/sbin", "would not find"},
		"no PATH":                   {environ, "MYPATH=/usr/local/sbin", "would not find"},
		"a second run":              {sharedstorage.DLMRelay, string(sharedstorage.DLMRelayScript("x")), ""},
		"somebody else's relay":     {sharedstorage.DLMRelay, "#!/bin/sh\n", "move the file"},
		"a path in dlm.conf":        {sharedstorage.DLMConf, "fence_all /usr/sbin/dlm_stonith\n", "node by node"},
		"DRBD's handler":            {"/etc/drbd.d/r0.res", "\tfence-peer \"/lib/crm-fence-peer.9.sh\";\n", "r0.res"},
		"an unreadable DRBD file":   {"/etc/drbd.conf/x", "", "is a directory"},
		"an unreadable DRBD folder": {"/etc/drbd.d", "", "not a directory"},
		"an unreadable dlm.conf":    {sharedstorage.DLMConf + "/x", "", "is a directory"},
		"as a comment":              {"/etc/drbd.d/global_common.conf", "\t# fence-peer crm-fence-peer.sh;\n", ""},
	} {
		files := host.NewFS(t.TempDir())
		all := map[string]string{"/usr/sbin/dlm_stonith": "", environ: "PATH=/opt:/usr/local/sbin:/usr/sbin"}
		all[c.file] = c.text
		for file, text := range all {
			if files.MkdirAll(path.Dir(file), 0o755) != nil || files.WriteFile(file, []byte(text), 0o644) != nil {
				t.Fatal("cannot write", file)
			}
		}
		drbd, dlm := checkDRBD(files), checkDLM(files, 7)
		if (drbd == nil && dlm == nil) != (c.fault == "") || !strings.Contains(fmt.Sprint(drbd, dlm), c.fault) {
			t.Errorf("%s: %v, %v; want %q", name, drbd, dlm, c.fault)
		}
	}
}
