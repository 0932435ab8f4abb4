//go:build linux && system

package smapid_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/platform/testskip"
)

// TestIndependentClient: a client that shares no code with package smapi, and
// insists on every byte, understands smapid. So a slip of that package cannot
// hide in both the client and the simulator.
func TestIndependentClient(t *testing.T) {
	testskip.IfForeign(t, "runs the product's binary")
	t.Parallel()
	s := startSmapid(t, "--logoff-delay", "0s", "--logon-delay", "0s")
	calls := []struct{ call, want string }{
		{"Check_Authentication -", "0/0 []"},
		{"Query_API_Functional_Level CMANAGER", "0/720 []"},
		{"Image_Status_Query *", "0/0 ['CNODE1', 'CNODE2']"},
		{"Image_Status_Query NOBODY", "0/12 []"},
		{"Image_Name_Query_DM CMANAGER", "0/0 ['CNODE1', 'CNODE2']"},
		{"Image_Query_DM CNODE1", "0/0 ['72 USER', '72 IPL', '72 MACHINE', '72 CONSOLE', '72 MDISK']"},
		{"Image_Query_Activate_Time CNODE1 b:4", "0/0 ['CNODE1', 10, 8]"},
		{"Image_MDISK_Link_Query CNODE1 k:vdev=150", "0/0 ['ZVM1 CNODE1 0150 WRITE']"},
		{"System_Information_Query CMANAGER", "0/0 ['SYSTEM_ID', 'VMM_INFO', 'USERS', 'STORAGE', 'TIME']"},
		{"SSI_Query ALL", "4/3008 []"},
		{"Image_Deactivate CNODE1 NOW", "24/1119 []"},
		{"Image_Deactivate CNODE1 IMMED", "0/0 []"},
		{"Image_Deactivate CNODE1 IMMED", "200/12 []"},
		{"Image_Deactivate NOBODY IMMED", "200/12 []"},
		{"Image_Recycle CNODE1", "200/12 []"},
		{"Image_Recycle NOBODY", "200/4 []"},
		{"Image_Activate CNODE1", "0/0 []"},
		{"Image_Activate CNODE1", "200/8 []"},
		{"Response_Recovery MAINT n:1", "4/4 []"},
	}
	var in, want strings.Builder
	for _, c := range calls {
		in.WriteString(c.call + "\n")
		words := strings.Fields(c.call)
		want.WriteString(words[0] + " " + words[1] + " " + c.want + "\n")
	}
	r := runAgent(t, "/usr/bin/python3", in.String(), nil, "testdata/smapi.py", port(s.tcp))
	if diff := cmp.Diff(want.String(), r.Stdout); diff != "" || r.Status != 0 {
		t.Errorf("exit status %d, %s (-want +got):\n%s", r.Status, r.Stderr, diff)
	}
}
