package zvm

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/applets/fence_zvm/zvmsim"
	"github.com/haobox/haobox/applets/fence_zvm/zvmsim/zvmtest"
	"github.com/haobox/haobox/platform/transport"
)

// TestMonitor_AgreesWithOff: with the authority that sites grant, monitor passes exactly if a guest that is already
// off can be fenced. Otherwise its one error names all that is missing.
func TestMonitor_AgreesWithOff(t *testing.T) {
	t.Parallel()
	const (
		four     = "IMAGE_ACTIVATE IMAGE_DEACTIVATE IMAGE_STATUS_QUERY CHECK_AUTHENTICATION"
		five     = four + " IMAGE_NAME_QUERY_DM"
		manual   = "IMAGE_OPERATIONS"
		declared = "all_systems=1\n"
	)
	for _, tc := range []struct {
		name, functions, options string
		noDirectory              bool
		// missing has the words that the error must have.
		missing string
	}{
		{name: "five functions", functions: five, missing: "all_systems=1"},
		{name: "five functions, declared", functions: five, options: declared},
		{name: "five functions and SSI_Query", functions: five + " SSI_QUERY"},
		{name: "the manual", functions: manual, missing: "all_systems=1"},
		{name: "the manual, declared", functions: manual, options: declared},
		{name: "four functions", functions: four, missing: "all_systems=1 Image_Name_Query_DM verify_plug=0"},
		{name: "no directory", functions: five, options: declared, noDirectory: true, missing: "verify_plug=0"},
		{name: "no directory, but Image_Recycle", functions: five + " IMAGE_RECYCLE", options: declared,
			noDirectory: true},
		{name: "names that were checked", functions: four, options: declared + "verify_plug=0\n"},
		{name: "names that do not matter", functions: four, options: declared + "missing_as_off=1\n"},
	} {
		synctest.Test(t, func(t *testing.T) {
			cfg := zvmtest.Config("CNODE1")
			system := &cfg.Systems[0]
			system.DirectoryDown, system.Members[0].AuthList = tc.noDirectory, nil
			for f := range strings.FieldsSeq(tc.functions) {
				entry := zvmsim.FormatEntry(zvmsim.Entry{Requester: "CMANAGER", Target: "ALL", Function: f})
				system.Members[0].AuthList = append(system.Members[0].AuthList, entry+"\n"...)
			}
			b := newBench(t, zeroDelays(cfg))
			b.sim.Do(zvmsim.LogOff{Guest: "CNODE1"})
			monitor := b.stdin(manualStdin + tc.options + "action=monitor\nplug=\n")
			said := b.env.Stderr.String()
			off := b.stdin(manualStdin + tc.options + "action=off\n")
			if monitor != off || (monitor == 0) != (tc.missing == "") {
				t.Errorf("%s: monitor ends with %d, and off with %d: %s", tc.name, monitor, off, b.env.Stderr)
			}
			for word := range strings.FieldsSeq(tc.missing) {
				if !strings.Contains(said, word) {
					t.Errorf("%s: the error does not name %s: %s", tc.name, word, said)
				}
			}
		})
	}
}

// TestMonitor_RecyclesNobody: the guest on which monitor tries its authority may exist after all.
func TestMonitor_RecyclesNobody(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cfg := zvmtest.Config("CNODE1", nobody)
		cfg.Systems[0].DirectoryDown = true
		b := newBench(t, cfg)
		b.stdin(manualStdin + "action=monitor\n")
		if n := b.sim.Requests(smapi.ImageRecycle); n != 0 {
			t.Errorf("safety rule: monitor has sent %d orders for a guest that is logged on", n)
		}
	})
}

// TestMonitor_LeavesTheDirectoryToFencing: a request that monitor has given up does not keep an "off" from asking.
func TestMonitor_LeavesTheDirectoryToFencing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, zeroDelays(zvmtest.Config("CNODE1")))
		b.sim.Do(zvmsim.LogOff{Guest: "CNODE1"})
		b.sim.Fault(t, "function=Image_Recycle,do=code,rc=100,rs=16")
		b.sim.Fault(t, "function=Image_Name_Query_DM,count=1,do=stall-response,delay=10s")
		for _, action := range []string{"monitor", "off"} {
			if b.stdin(manualStdin+"action="+action+"\n") != 0 {
				t.Errorf("%s fails: %s", action, b.env.Stderr)
			}
		}
	})
}

// TestAgent_ManualDevice: the device of the manual lacks two options on the z/VM of the manual. One error names both.
func TestAgent_ManualDevice(t *testing.T) {
	t.Parallel()
	for options, want := range map[string]bool{"": true, "all_systems=1\n": false} {
		synctest.Test(t, func(t *testing.T) {
			b := newBench(t, zvmtest.Config("CNODE1"))
			b.agent.Dial = func(Endpoint) (smapi.Dialer, error) {
				return smapi.DialFunc(func(context.Context) (smapi.Conn, error) {
					return nil, transport.ErrPlainServer
				}), nil
			}
			b.stdin(manualStdin + options)
			said := b.env.Stderr.String()
			if !strings.Contains(said, "disable_ssl=1") || strings.Contains(said, "all_systems=1") != want {
				t.Errorf("with %q: %s", options, said)
			}
		})
	}
}
