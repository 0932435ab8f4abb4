package zvmdriver

import (
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	zvm "github.com/haobox/haobox/applets/fence_zvm"
	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/applets/fence_zvm/zvmsim/zvmtest"
	"github.com/haobox/haobox/applets/fenced/hypervisor/driver"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/platform/platformtest"
)

// expectFinding wants one finding, which matches a pattern as "VERDICT TEXT -> FIX".
func expectFinding(t *testing.T, f finding.List, want string) {
	t.Helper()
	if len(f) != 1 ||
		!regexp.MustCompile(want).MatchString(fmt.Sprint(f[0].Level.Verdict(), " ", f[0].Text, " -> ", f[0].Remedy)) {
		t.Errorf("got %v, want %s", f, want)
	}
}

func TestExamineGuest(t *testing.T) {
	t.Parallel()
	const guest = "/proc/sysinfo=LPAR Name: L1\nVM00 Name: N\nVM00 Control Program: z/VM 7.3.0\n"
	const stop = ";/dev/vmcp=;/sys/firmware/shutdown_actions/on_panic=stop\n"
	for _, tc := range []struct{ agent, files, want string }{
		{zvm.IUCV, "/proc/sysinfo=", `^problem fence_zvm needs IUCV.* -> use fence_zvmip`},
		{zvm.IP, guest, `^warning there is no /dev/vmcp.* -> modprobe vmcp`},
		{zvm.IP, guest + stop, `^warning after a kernel panic .* ON_PANIC=vmcmd.* watchdog then logs it off`},
		{zvm.IP, guest + stop + ";/sys/kernel/kexec_crash_loaded=1\n", `^ok guest N`},
	} {
		env := platformtest.NewEnv(t)
		for file := range strings.SplitSeq(tc.files, ";") {
			name, text, _ := strings.Cut(file, "=")
			if err := errors.Join(env.FS.MkdirAll(filepath.Dir(name), 0o755),
				env.FS.WriteFile(name, []byte(text), 0o644)); err != nil {
				t.Fatal(err)
			}
		}
		doc, err := config.Parse(config.Path, []byte(`<cluster name="c" config_version="1"><clusternodes>
<clusternode name="n" nodeid="1"><fence><method name="m"><device name="d" port="C/L2"/></method></fence></clusternode>
</clusternodes><fencedevices><fencedevice name="d" agent="`+tc.agent+`"/></fencedevices></cluster>`))
		if err != nil {
			t.Fatal(err)
		}
		found, _ := examineGuest(t.Context(), env.Env, driver.Node{Conf: config.Decode(doc), Name: "n"})
		expectFinding(t, found, tc.want)
	}
}

func TestCheckTopologyAndDirectory(t *testing.T) {
	t.Parallel()
	oneDown := smapi.SSI{Members: []smapi.SSIMember{{State: "Joined"}, {State: "Down"}}}
	for want, s := range map[string]zvm.Topology{
		`^warning fence device Z works, but`:                    {Addresses: 2, SSI: oneDown},
		`^warning .* stay down.* -> name the`:                   {Addresses: 1, SSI: oneDown},
		`^warning .* -> add SSI_QUERY`:                          {Addresses: 2, Forbidden: true},
		`^problem fence device Z cannot fence .*: why -> see`:   {Gap: errors.New("why")},
		`^problem .* -> ` + regexp.QuoteMeta(zvm.DeclareAdvice): {Gap: zvm.ErrUndeclared, Forbidden: true},
	} {
		expectFinding(t, checkTopology("Z", s), want)
	}
	expectFinding(t, checkDirectoryDelay(time.Second), `^ok `)
	expectFinding(t, checkDirectoryDelay(70*time.Second), `^warning .*took 70 s.* -> have DirMaint sleep 10 seconds`)
}

// TestFirstReachable: the questions about z/VM go to a member that is there.
func TestFirstReachable(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		sim := zvmtest.Start(t, zvmtest.Config("CNODE1"))
		away, there := &smapi.Client{Dialer: sim.Dialer("NOBODY", "")}, &smapi.Client{Dialer: sim.Dialer("", "")}
		if firstReachable(t.Context(), []*smapi.Client{away, there}) != there ||
			firstReachable(t.Context(), []*smapi.Client{away, away}) != away {
			t.Error("the wrong member is asked")
		}
	})
}
