package applog

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/conf/config"
)

func TestSelectLines(t *testing.T) {
	t.Parallel()
	const output = `{"__REALTIME_TIMESTAMP":"23","MESSAGE":"of the restart","_SYSTEMD_INVOCATION_ID":"c"}
{"__REALTIME_TIMESTAMP":"22","MESSAGE":"Stopped","INVOCATION_ID":"b"}
{"__REALTIME_TIMESTAMP":"21","MESSAGE":[108,97,116,101],"_SYSTEMD_INVOCATION_ID":"b"}
{"__REALTIME_TIMESTAMP":"21","_SOURCE_REALTIME_TIMESTAMP":"11","MESSAGE":"Started","INVOCATION_ID":"b"}
{"__REALTIME_TIMESTAMP":"9","MESSAGE":"of the run before","_SYSTEMD_INVOCATION_ID":"a"}
{"__REALTIME_TIME`
	got := selectLines([]byte(output), time.UnixMicro(10), time.UnixMicro(20))
	if !slices.Equal(got, []string{"Started", "late"}) {
		t.Errorf("got %q", got)
	}
}

func TestClean(t *testing.T) {
	t.Parallel()
	secrets := config.NewRedactor()
	secrets.Learn("hunter2hunter2")
	long := strings.Repeat("x", maxLine-8) + " hunter2hunter2 " + strings.Repeat("x", maxLine)
	got := Clean(append(slices.Repeat([]string{long}, 100), "\x1b[2Jlast\nline", ""), secrets)
	if len(got) != maxLines || len(got[0]) > maxLine+len("...") || strings.Contains(got[0], "hunt") ||
		got[maxLines-1] != "?[2Jlast line" {
		t.Errorf("got %q", got)
	}
}
